package waybill;

import java.sql.SQLException;
import java.sql.SQLNonTransientException;

/**
 * Says that Waybill's tables were never created, or that the user may not write to {@code waybill_lock}. The cause
 * is the driver's exception, whose codes this one has.
 */
public final class MissingTablesException extends SQLNonTransientException {
    static final String NO_TABLES =
            "the database has no waybill tables; create them with `waybill init` or Schema.create(connection)";
    static final String NO_LOCK = "cannot lock the aggregate in the table waybill_lock. If the database has no waybill"
            + " tables, or lacks this one, run `waybill init`. The user needs `GRANT SELECT, INSERT, UPDATE ON"
            + " waybill_lock`. To append without the lock, use withLockAggregates(false), or in Spring Boot"
            + " waybill.lock-aggregates=false";

    private static final long serialVersionUID = 1L;

    MissingTablesException(String advice, SQLException cause) {
        super(advice, cause.getSQLState(), cause.getErrorCode(), cause);
    }
}
