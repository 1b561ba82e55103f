package waybill;

import java.util.Arrays;

/**
 * The event that has a number, with what a repeat needs beside the content. The times are microseconds as the table
 * keeps them, or null, and the statement {@code standing} in sql/clients explains them.
 */
record Holder(StoredEvent content, boolean isCancelled, Long due, Long passed) {
    private static final int CONTENT_COLUMNS = 11;
    private static final String CANCELLED = "4";
    private static final long SECOND = 1_000_000;

    /** Reads a row of the statement {@code find}. */
    static Holder found(String[] columns) {
        return new Holder(StoredEvent.of(Arrays.copyOf(columns, CONTENT_COLUMNS), null),
                CANCELLED.equals(columns[CONTENT_COLUMNS]), micros(columns[CONTENT_COLUMNS + 1]),
                micros(columns[CONTENT_COLUMNS + 2]));
    }

    /** Returns a row that has just been written as {@code find} would. Without due times, now may be null. */
    static Holder written(Row row, String now) {
        boolean isWaiting = row.due != null && Long.parseLong(row.due) > Long.parseLong(now);
        return new Holder(row.content, false, micros(row.due), isWaiting ? null : micros(now));
    }

    /** Tells what appending another row under this number amounts to, or throws an EventConflictException. */
    AppendResult repeatedBy(Row row) {
        String column = content.difference(row.content);
        if (column == null && row.hasInstant && isAnotherTime(Long.parseLong(row.due))) column = "next_retry_time";
        if (column != null) throw new EventConflictException(row.content.eventNo(), column);
        return new AppendResult(isCancelled ? AppendResult.Status.CANCELLED : AppendResult.Status.DUPLICATE);
    }

    /** A relay replaces a due time once it has come, so a time that has passed says nothing about the event. */
    private boolean isAnotherTime(long given) {
        return (passed == null || given > passed) && (due == null || Math.abs(given - due) >= SECOND);
    }

    private static Long micros(String text) {
        return text == null ? null : Long.valueOf(text);
    }
}
