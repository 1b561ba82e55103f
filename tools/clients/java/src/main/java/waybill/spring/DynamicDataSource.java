package waybill.spring;

import com.baomidou.dynamic.datasource.tx.ConnectionFactory;
import com.baomidou.dynamic.datasource.tx.ConnectionProxy;
import com.baomidou.dynamic.datasource.tx.TransactionContext;
import java.sql.Connection;
import org.springframework.jdbc.datasource.DataSourceUtils;

/**
 * The transactions of {@code @DSTransactional}, of which Spring knows nothing. The class is loaded only if the
 * application has dynamic-datasource 4.
 */
final class DynamicDataSource {
    private DynamicDataSource() {
    }

    static boolean hasTransaction() {
        return TransactionContext.getXID() != null;
    }

    /** Tells whether the current transaction will commit the connection. */
    static boolean holds(Connection connection) {
        return DataSourceUtils.getTargetConnection(connection) instanceof ConnectionProxy proxy
                && proxy.equals(ConnectionFactory.getConnection(TransactionContext.getXID(), proxy.getDs()));
    }
}
