package waybill;

/** Says that an event was refused, and nothing written. Repeating the call does not help. */
public final class InvalidEventException extends IllegalArgumentException {
    private static final long serialVersionUID = 1L;
    private static final int SHOWN_CHARACTERS = 64;

    private final String field;

    InvalidEventException(String eventNo, String field, String problem) {
        super("event '" + printable(eventNo == null ? "" : eventNo) + "': " + problem);
        this.field = field;
    }

    /** Returns the name of the column whose value was refused, such as {@code event_no}. */
    public String field() {
        return field;
    }

    static String printable(String text) {
        StringBuilder shown = new StringBuilder();
        text.codePoints().limit(SHOWN_CHARACTERS).forEach(point -> shown.appendCodePoint(
                point < ' ' || point == 0x7F || Character.getType(point) == Character.SURROGATE ? 0xFFFD : point));
        return shown.length() < text.length() ? shown + "..." : shown.toString();
    }
}
