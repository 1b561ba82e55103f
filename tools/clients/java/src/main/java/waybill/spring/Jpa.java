package waybill.spring;

import java.util.List;
import java.util.Optional;
import javax.sql.DataSource;
import org.springframework.dao.support.DataAccessUtils;
import org.springframework.orm.jpa.DefaultJpaDialect;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.JpaDialect;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** The current thread's entity managers. The class is loaded only if the application has JPA. */
final class Jpa {
    private Jpa() {
    }

    /** Writes the pending changes of entities, which JPA would hold back until the commit. */
    static void flush() {
        // An entity's listener may bind further resources during the flush, so the keys are copied.
        for (Object key : List.copyOf(TransactionSynchronizationManager.getResourceMap().keySet())) {
            if (!(TransactionSynchronizationManager.getResource(key) instanceof EntityManagerHolder holder)) continue;
            try {
                if (holder.getEntityManager().isJoinedToTransaction()) holder.getEntityManager().flush();
            } catch (RuntimeException error) {
                // The caller gets what the commit would have thrown, such as an OptimisticLockingFailureException.
                JpaDialect dialect = key instanceof EntityManagerFactoryInfo info ? info.getJpaDialect() : null;
                throw DataAccessUtils.translateIfNecessary(error, dialect == null ? new DefaultJpaDialect() : dialect);
            }
        }
    }

    /** Tells whether JPA's transaction on the DataSource is still open, if an entity manager is known to use it. */
    static Optional<Boolean> isOpen(DataSource dataSource) {
        return TransactionSynchronizationManager.getResourceMap().entrySet().stream()
                .filter(one -> one.getKey() instanceof EntityManagerFactoryInfo info
                        && dataSource.equals(info.getDataSource()) && one.getValue() instanceof EntityManagerHolder)
                .map(one -> ((EntityManagerHolder) one.getValue()).getEntityManager().getTransaction().isActive())
                .reduce(Boolean::logicalOr);
    }
}
