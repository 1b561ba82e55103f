package waybill;

import java.sql.SQLException;
import java.sql.SQLNonTransientException;
import java.sql.SQLTransientException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.StringJoiner;

/**
 * Writes rows, or finds the events that have their numbers. tools/clients/README.md has the steps.
 *
 * @param now the store's time as the table keeps it, or null if no row has a due time
 * @param toLock the name of the aggregate that PostgreSQL's statement {@code lock_and_insert} locks, or null
 */
record RowWriter(Session session, String now, String toLock) {
    private static final int MYSQL_DUPLICATE_KEY = 1062;
    private static final List<Integer> MYSQL_BAD_JSON = List.of(3140, 3157, 4025);
    private static final int ROUNDS = 5;
    private static final int MOST_ROWS = 1000;
    private static final int MOST_CHARACTERS = 1 << 20;
    /** Parameters are most of what a list costs, so a value that all rows have by default is a part of the text. */
    private static final Map<String, String> DEFAULTS =
            Map.of("event_version", "1", "publish_channel", "MQ", "max_retry_count", "40");

    /** Gives every row its holder. */
    void writeAll(List<Row> rows) throws SQLException {
        Map<String, Row> firsts = new HashMap<>();
        List<Row> batch = new ArrayList<>();
        long characters = 0;
        for (Row row : rows) {
            if (firsts.putIfAbsent(row.content.eventNo(), row) != null) continue;
            characters += row.characters();
            if (!batch.isEmpty() && (batch.size() == MOST_ROWS || characters > MOST_CHARACTERS
                    || (row.id == null) != (batch.get(0).id == null))) {
                write(batch);
                batch.clear();
                characters = row.characters();
            }
            batch.add(row);
        }
        if (!batch.isEmpty()) write(batch);
        for (Row row : rows) {
            if (row.holder == null) row.holder = firsts.get(row.content.eventNo()).holder;
        }
    }

    private void write(List<Row> batch) throws SQLException {
        boolean isMysql = session.dialect().isMysql();
        List<Row> left = isMysql && isAnyTaken(batch) ? settle("find", batch) : batch;
        int misses = 0;
        while (!left.isEmpty()) {
            List<Row> tried = left;
            SQLException clash = insert(tried);
            left = settle("find", unsettled(tried));
            if (isMysql && left.size() == tried.size()) left = settle("find_latest", left);
            if (clash != null && left.size() == tried.size()) {
                // The key is the id or one of the application's, which the driver's error names, or it ignores case.
                if (left.size() == 1) throw clash;
                for (Row row : left) write(List.of(row));
                return;
            }
            // The holder was purged before it was read, or PostgreSQL's sequence is behind the ids.
            if (clash == null && !left.isEmpty() && (++misses == ROUNDS || isOvertaken(left.get(0), tried))) {
                throw new SQLTransientException(
                        "an event was neither inserted nor found; has the table another unique key?");
            }
        }
    }

    private boolean isAnyTaken(List<Row> rows) throws SQLException {
        String state = session.queryNumbers("look", numbersOf(rows)).get(0)[0];
        if ("free".equals(state) || "taken".equals(state)) return "taken".equals(state);
        throw new SQLNonTransientException("the connection's character set is " + state
                + ", which would damage text; use utf8mb4 (characterEncoding=UTF-8)");
    }

    /** Gives rows the holders that the query finds, and returns the other rows. */
    private List<Row> settle(String query, List<Row> rows) throws SQLException {
        if (rows.isEmpty()) return rows;
        Map<String, Holder> found = new HashMap<>();
        for (String[] columns : session.queryNumbers(query, numbersOf(rows))) {
            // A table that Waybill did not create may ignore case, and so answer with another spelling.
            String number = rows.size() == 1 ? rows.get(0).content.eventNo() : columns[0];
            found.putIfAbsent(number, Holder.found(columns));
        }
        for (Row row : rows) row.holder = found.get(row.content.eventNo());
        return unsettled(rows);
    }

    /** Settles the rows that get written. Returns the error if a unique key refused them all, and else null. */
    private SQLException insert(List<Row> rows) throws SQLException {
        boolean isList = rows.size() > 1 || rows.get(0).id != null || session.isPooledSqlite();
        try {
            if (isList) {
                insertList(rows);
            } else {
                insertOne(rows.get(0));
            }
            return null;
        } catch (SQLException error) {
            boolean isClash = switch (session.dialect()) {
                case SQLITE -> isList && String.valueOf(error.getMessage()).contains("constraint");
                case MYSQL, MARIADB -> error.getErrorCode() == MYSQL_DUPLICATE_KEY;
                case POSTGRES -> false;
            };
            if (isClash) return error;
            if (session.dialect().isMysql()) explainBadJson(error, rows);
            throw error;
        }
    }

    private void insertOne(Row row) throws SQLException {
        List<String> values = new ArrayList<>(Arrays.asList(row.values()).subList(0, Row.COLUMNS.size() - 1));
        if (!session.dialect().isMysql()) values.add(row.content.eventNo());
        if (toLock != null) values.add(0, toLock);
        String sql = session.dialect().sql(toLock != null ? "lock_and_insert" : "insert");
        if (session.change(sql, values.toArray(String[]::new))) row.holder = Holder.written(row, now);
    }

    private void insertList(List<Row> rows) throws SQLException {
        List<String[]> table = rows.stream().map(Row::values).toList();
        StringJoiner columns = new StringJoiner(", ");
        StringJoiner tuple = new StringJoiner(", ", "(", ")");
        List<Integer> bound = new ArrayList<>();
        for (int at = 0; at < Row.COLUMNS.size(); at++) {
            if (isAlways(null, table, at)) continue;
            String column = Row.COLUMNS.get(at);
            String usual = DEFAULTS.get(column);
            boolean isLiteral = usual != null && isAlways(usual, table, at);
            columns.add(column);
            tuple.add(isLiteral ? literal(usual) : session.dialect().parameter(column));
            if (!isLiteral) bound.add(at);
        }
        String sql = session.dialect().sql("insert_list").replace("{columns}", columns.toString())
                .replace("{rows}", String.join(", ", Collections.nCopies(rows.size(), tuple.toString())));
        String[] values = new String[rows.size() * bound.size()];
        Arrays.setAll(values, at -> table.get(at / bound.size())[bound.get(at % bound.size())]);
        if (session.dialect() == Dialect.POSTGRES) {
            Set<String> written = new HashSet<>();
            for (String[] returned : session.query(sql, values)) written.add(returned[0]);
            for (Row row : rows) row.holder = written.contains(row.content.eventNo()) ? Holder.written(row, now) : null;
        } else {
            session.change(sql, values);
            for (Row row : rows) row.holder = Holder.written(row, now);
        }
    }

    private void explainBadJson(SQLException error, List<Row> rows) {
        if (!MYSQL_BAD_JSON.contains(error.getErrorCode())) return;
        String message = String.valueOf(error.getMessage());
        boolean isHeaders = message.contains("event_headers");
        // MariaDB's code also stands for constraints that the application has added.
        if (session.dialect() == Dialect.MARIADB && !isHeaders && !message.contains("event_payload")) return;
        InvalidEventException refusal = new Limits(rows.get(0).content.eventNo()).refusal(
                isHeaders ? "event_headers" : "event_payload",
                (rows.size() > 1 ? "of this or a later event " : "")
                        + (isHeaders ? "is not a valid JSON object" : "is not valid JSON")
                        + " for this server, which limits depth, numbers and escapes");
        refusal.initCause(error);
        throw refusal;
    }

    private static String literal(String usual) {
        return Character.isDigit(usual.charAt(0)) ? usual : "'" + usual + "'";
    }

    private static boolean isAlways(String value, List<String[]> table, int column) {
        for (String[] values : table) {
            if (!Objects.equals(value, values[column])) return false;
        }
        return true;
    }

    private static boolean isOvertaken(Row row, List<Row> rows) {
        return rows.stream().skip(rows.indexOf(row)).anyMatch(Row::isWritten);
    }

    private static List<Row> unsettled(List<Row> rows) {
        List<Row> left = new ArrayList<>(rows);
        left.removeIf(row -> row.holder != null);
        return left;
    }

    private static List<String> numbersOf(List<Row> rows) {
        return rows.stream().map(row -> row.content.eventNo()).toList();
    }
}
