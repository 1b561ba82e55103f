package waybill.spring;

import java.sql.Connection;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import javax.sql.DataSource;
import org.springframework.dao.InvalidDataAccessResourceUsageException;
import org.springframework.jdbc.core.ConnectionCallback;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;
import waybill.AppendResult;
import waybill.ChangeResult;
import waybill.Event;
import waybill.Inbox;
import waybill.MissingTablesException;
import waybill.Outbox;
import waybill.TransactionalInbox;
import waybill.TransactionalOutbox;

/** Joins Spring's transactions. Call it yourself without Spring Boot, or for a second DataSource. */
public final class SpringTransactions {
    private static final boolean HAS_JPA = isPresent("jakarta.persistence.EntityManager")
            && isPresent("org.springframework.orm.jpa.EntityManagerHolder");
    private static final boolean HAS_MYBATIS = isPresent("org.mybatis.spring.SqlSessionHolder");
    private static final boolean HAS_DYNAMIC = isPresent("com.baomidou.dynamic.datasource.tx.SavePointHolder");

    private final JdbcManager manager;
    private final JdbcTemplate jdbc;

    private SpringTransactions(DataSource dataSource) {
        manager = new JdbcManager(dataSource);
        // A manager looks through a TransactionAwareDataSourceProxy.
        jdbc = new JdbcTemplate(manager.getDataSource());
    }

    /** Returns a thread-safe outbox that flushes JPA and MyBatis, and appends in the DataSource's transaction. */
    public static TransactionalOutbox outbox(DataSource dataSource, Outbox outbox) {
        SpringTransactions transactions = new SpringTransactions(dataSource);
        return new TransactionalOutbox() {
            @Override
            public AppendResult append(Event event) {
                return appendAll(List.of(event)).get(0);
            }

            @Override
            public List<AppendResult> appendAll(List<Event> events) {
                return transactions.flushAndJoin(connection -> outbox.appendAll(connection, events));
            }

            @Override
            public ChangeResult cancel(String eventNo) {
                return transactions.flushAndJoin(connection -> outbox.cancel(connection, eventNo));
            }

            @Override
            public ChangeResult reschedule(String eventNo, Duration delay) {
                return transactions.flushAndJoin(connection -> outbox.reschedule(connection, eventNo, delay));
            }

            @Override
            public ChangeResult reschedule(String eventNo, Instant notBefore) {
                return transactions.flushAndJoin(connection -> outbox.reschedule(connection, eventNo, notBefore));
            }
        };
    }

    /** Returns a thread-safe inbox that writes in the DataSource's current transaction. */
    public static TransactionalInbox inbox(DataSource dataSource) {
        SpringTransactions transactions = new SpringTransactions(dataSource);
        return new TransactionalInbox() {
            @Override
            public boolean consumeOnce(String consumer, String eventNo) {
                return consumeOnce(consumer, eventNo, null);
            }

            @Override
            public boolean consumeOnce(String consumer, String eventNo, String origin) {
                return transactions.join(connection -> Inbox.consumeOnce(connection, consumer, eventNo, origin));
            }
        };
    }

    /** The application's rows get locked before Waybill's, as in a writer without an ORM, or the two could deadlock. */
    private <T> T flushAndJoin(ConnectionCallback<T> work) {
        return join(connection -> {
            if (HAS_JPA) Jpa.flush();
            if (HAS_MYBATIS) MyBatis.flush();
            return work.doInConnection(connection);
        });
    }

    /** JdbcTemplate applies the transaction's timeout, and translates the driver's exceptions. */
    private <T> T join(ConnectionCallback<T> work) {
        boolean isSprings = hasSpringTransaction();
        if (!isSprings && !(HAS_DYNAMIC && DynamicDataSource.hasTransaction())) throw noTransaction();
        return jdbc.execute((Connection connection) -> {
            if (!isSprings && !DynamicDataSource.holds(connection)) throw noTransaction();
            try {
                return work.doInConnection(connection);
            } catch (MissingTablesException error) {
                // Spring's own translation would hide the advice behind "bad SQL grammar".
                throw new InvalidDataAccessResourceUsageException(error.getMessage(), error);
            }
        });
    }

    /** Tells whether a transaction manager holds the DataSource's connection, and throws if it has finished with it. */
    private boolean hasSpringTransaction() {
        DataSource dataSource = jdbc.getDataSource();
        if (!(TransactionSynchronizationManager.getResource(dataSource) instanceof ConnectionHolder holder)) {
            return false;
        }
        boolean isJdbcManager = manager.hasBegun();
        // Any query binds a connection to whatever scope is current, which never commits it. Such a connection is
        // "synchronized", and one that the managers of JPA and Hibernate expose is not.
        if (!isJdbcManager && holder.isSynchronizedWithTransaction()) return false;
        boolean isOpen = TransactionEnds.isOpen(holder)
                .or(() -> HAS_JPA && !isJdbcManager ? Jpa.isOpen(dataSource) : Optional.empty())
                .orElseGet(() -> TransactionEnds.seemsOpen(holder, isJdbcManager));
        if (!isOpen) throw TransactionEnds.ended();
        return true;
    }

    private static IllegalTransactionStateException noTransaction() {
        return new IllegalTransactionStateException("no transaction is open on Waybill's DataSource;"
                + " call this from a @Transactional method whose transaction manager uses that DataSource");
    }

    private static boolean isPresent(String name) {
        return ClassUtils.isPresent(name, SpringTransactions.class.getClassLoader());
    }

    /** Asks what only a manager may: whether one of its kind has begun a transaction. It begins none itself. */
    private static final class JdbcManager extends DataSourceTransactionManager {
        private static final long serialVersionUID = 1L;

        JdbcManager(DataSource dataSource) {
            super(dataSource);
        }

        boolean hasBegun() {
            return isExistingTransaction(doGetTransaction());
        }
    }
}
