package waybill;

import java.sql.SQLException;
import java.sql.SQLNonTransientException;

/** Says that Waybill's tables were never created. The cause is the driver's exception, whose codes this one has. */
public final class MissingTablesException extends SQLNonTransientException {
    private static final long serialVersionUID = 1L;

    MissingTablesException(SQLException cause) {
        super("the database has no waybill tables; create them with `waybill init` or Schema.create(connection)",
                cause.getSQLState(), cause.getErrorCode(), cause);
    }
}
