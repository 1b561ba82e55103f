package waybill.internal;

import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** The rules for handlers with an inbox name, with and without Spring. An instance is for one thread. */
public final class InboxRules {
    private final Map<String, String> tables = new HashMap<>();
    private final Set<List<String>> uses = new HashSet<>();

    /** Notes a handler's inbox name, and refuses it if one handler would hide events from another. */
    public void claim(String inbox, String table, String type) {
        if (inbox.isBlank() || inbox.codePointCount(0, inbox.length()) > 64) {
            throw new IllegalArgumentException("an inbox name must have 1 to 64 characters");
        }
        if (!tables.computeIfAbsent(inbox, name -> table).equals(table) || !uses.add(List.of(inbox, type))) {
            throw new IllegalArgumentException("two handlers have the inbox name '" + inbox
                    + "' and share a type or serve different tables; give each a name of its own");
        }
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
