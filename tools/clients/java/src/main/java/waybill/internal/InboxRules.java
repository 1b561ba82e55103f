package waybill.internal;

import java.util.HashSet;
import java.util.List;
import java.util.Set;
import waybill.EventHandler;
import waybill.HandlerEvent;

/** The rules for handlers with an inbox name, with and without Spring. An instance is for one thread. */
public final class InboxRules {
    private final Set<List<String>> uses = new HashSet<>();

    /** A handler together with its inbox name. */
    public record Named(String inbox, EventHandler handler) implements EventHandler {
        @Override
        public void handle(HandlerEvent event) throws Exception {
            handler.handle(event);
        }
    }

    /** Notes a handler's inbox name, and refuses it if another handler of the type has it. */
    public void claim(String inbox, String type) {
        if (inbox.isBlank() || inbox.codePointCount(0, inbox.length()) > 64) {
            throw new IllegalArgumentException("an inbox name must have 1 to 64 characters");
        }
        if (!uses.add(List.of(inbox, type))) {
            throw new IllegalArgumentException("two handlers have the inbox name '" + inbox
                    + "' and share a type; give each a name of its own");
        }
    }

    /** Returns the names for the relay, which refuses one that the handlers of another table have. */
    public List<String> names() {
        return uses.stream().map(use -> use.get(0)).distinct().toList();
    }

    /**
     * Judges a second recording of the event, just before the commit. A commit may return normally although an error
     * that the handler has swallowed ended the transaction. PostgreSQL then refuses the second recording, and on the
     * other databases the event is new again.
     */
    public static void requireIntact(boolean isNewAgain) {
        if (isNewAgain) throw new IllegalStateException("the handler returned, but its transaction was rolled back");
    }
}
