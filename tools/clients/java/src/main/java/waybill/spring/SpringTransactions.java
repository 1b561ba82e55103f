package waybill.spring;

import java.sql.Connection;
import javax.sql.DataSource;
import org.springframework.dao.InvalidDataAccessResourceUsageException;
import org.springframework.jdbc.core.ConnectionCallback;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;
import waybill.Inbox;
import waybill.MissingTablesException;
import waybill.Outbox;
import waybill.TransactionalInbox;
import waybill.TransactionalOutbox;

/** Joins Spring's transactions. Call it yourself without Spring Boot, or for a second DataSource. */
public final class SpringTransactions {
    private static final boolean HAS_JPA = isPresent("jakarta.persistence.EntityManager")
            && isPresent("org.springframework.orm.jpa.EntityManagerHolder");

    private final DataSource dataSource;
    private final JdbcTemplate jdbc;

    private SpringTransactions(DataSource given) {
        // Transaction managers look through this proxy too.
        dataSource = given instanceof TransactionAwareDataSourceProxy proxy ? proxy.getTargetDataSource() : given;
        jdbc = new JdbcTemplate(dataSource);
    }

    /** Returns a thread-safe outbox that flushes JPA and then appends in the DataSource's current transaction. */
    public static TransactionalOutbox outbox(DataSource dataSource, Outbox outbox) {
        SpringTransactions transactions = new SpringTransactions(dataSource);
        return event -> transactions.join(connection -> {
            if (HAS_JPA) JpaFlush.flush();
            return outbox.append(connection, event);
        });
    }

    /** Returns a thread-safe inbox that writes in the DataSource's current transaction. */
    public static TransactionalInbox inbox(DataSource dataSource) {
        SpringTransactions transactions = new SpringTransactions(dataSource);
        return (consumer, eventNo) -> transactions.join(connection -> Inbox.consumeOnce(connection, consumer, eventNo));
    }

    /** JdbcTemplate applies the transaction's timeout, and translates the driver's exceptions. */
    private <T> T join(ConnectionCallback<T> work) {
        // In an AFTER_COMMIT listener the ended transaction still counts as active, but its synchronisation does not.
        if (!TransactionSynchronizationManager.isActualTransactionActive()
                || !TransactionSynchronizationManager.isSynchronizationActive()
                || !TransactionSynchronizationManager.hasResource(dataSource)) {
            throw new IllegalTransactionStateException(
                    "no transaction is open on Waybill's DataSource; call this from a @Transactional method");
        }
        return jdbc.execute((Connection connection) -> {
            try {
                return work.doInConnection(connection);
            } catch (MissingTablesException error) {
                // Spring's own translation would hide the advice behind "bad SQL grammar".
                throw new InvalidDataAccessResourceUsageException(error.getMessage(), error);
            }
        });
    }

    private static boolean isPresent(String name) {
        return ClassUtils.isPresent(name, SpringTransactions.class.getClassLoader());
    }
}
