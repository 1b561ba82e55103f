package waybill.spring;

import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.WeakHashMap;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.core.PriorityOrdered;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.JdbcTransactionObjectSupport;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronizationUtils;

/**
 * Tells whether a transaction has ended. Spring does not: during the callbacks after a commit or rollback, the
 * transaction still counts as active, and {@code @Transactional} joins it, although no commit will follow.
 */
final class TransactionEnds {
    private static final Map<ConnectionHolder, Boolean> IS_OPEN = Collections.synchronizedMap(new WeakHashMap<>());
    private static final StackWalker STACK = StackWalker.getInstance(StackWalker.Option.RETAIN_CLASS_REFERENCE);

    private TransactionEnds() {
    }

    /** Answers for the transactions of a manager that has the {@link Listener}. */
    static Optional<Boolean> isOpen(ConnectionHolder holder) {
        return Optional.ofNullable(IS_OPEN.get(holder));
    }

    /** Answers for any other manager by the call stack, on which the callback of an ended transaction is seen. */
    static boolean seemsOpen(ConnectionHolder holder, boolean isJdbcManager) {
        List<StackWalker.StackFrame> frames = STACK.walk(all -> all.toList());
        for (int at = 1; at < frames.size(); at++) {
            if (frames.get(at).getDeclaringClass() != TransactionSynchronizationUtils.class) continue;
            String phase = frames.get(at).getMethodName();
            if (!phase.startsWith("invokeAfter")) continue;
            // Only a transaction that began within the callback can be open, and that has synchronisations of its own.
            if (!TransactionSynchronizationManager.isSynchronizationActive()) return false;
            if ("invokeAfterCommit".equals(phase) && TransactionSynchronizationManager.getSynchronizations().stream()
                    .anyMatch(frames.get(at - 1).getDeclaringClass()::isInstance)) {
                return false;
            }
            if (isJdbcManager) TransactionSynchronizationManager.registerSynchronization(new CommitCheck(holder));
            return true;
        }
        return true;
    }

    /** Notes when transactions begin and end. Spring has this interface since 6.1. */
    static final class Listener implements TransactionExecutionListener {
        @Override
        public void afterBegin(TransactionExecution transaction, Throwable failure) {
            if (failure == null && transaction instanceof DefaultTransactionStatus status
                    && status.isNewTransaction() && status.isNewSynchronization()
                    && status.getTransaction() instanceof JdbcTransactionObjectSupport jdbc
                    && jdbc.hasConnectionHolder()) {
                IS_OPEN.put(jdbc.getConnectionHolder(), true);
                TransactionSynchronizationManager.registerSynchronization(new End(jdbc.getConnectionHolder()));
            }
        }
    }

    /** Runs before the application's callbacks. */
    private record End(ConnectionHolder holder) implements TransactionSynchronization, PriorityOrdered {
        @Override
        public int getOrder() {
            return HIGHEST_PRECEDENCE;
        }

        @Override
        public void afterCommit() {
            IS_OPEN.put(holder, false);
        }

        @Override
        public void afterCompletion(int status) {
            IS_OPEN.put(holder, false);
        }
    }

    /**
     * Fails a scope that only joined the ended transaction, which looks like a new one until it is over. A manager that
     * really commits asks the holder for the connection, and so refills the holder's cache of it.
     */
    private record CommitCheck(ConnectionHolder holder) implements TransactionSynchronization {
        private static final String CACHE = "currentConnection";

        @Override
        public void beforeCompletion() {
            new DirectFieldAccessor(holder).setPropertyValue(CACHE, null);
        }

        @Override
        public void afterCommit() {
            DirectFieldAccessor fields = new DirectFieldAccessor(holder);
            if (fields.isReadableProperty(CACHE) && fields.getPropertyValue(CACHE) == null) throw ended();
        }
    }

    static IllegalTransactionStateException ended() {
        return new IllegalTransactionStateException("no transaction is open on Waybill's DataSource: it has ended;"
                + " write before the commit, or use the propagation REQUIRES_NEW");
    }
}
