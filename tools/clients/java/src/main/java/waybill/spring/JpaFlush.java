package waybill.spring;

import java.util.List;
import org.springframework.dao.support.DataAccessUtils;
import org.springframework.orm.jpa.DefaultJpaDialect;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.JpaDialect;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Writes pending changes of entities, which JPA would hold back until the commit. The event must get its id while the
 * changed row is locked, or concurrent changes are delivered in another order than they were committed in.
 */
final class JpaFlush {
    private JpaFlush() {
    }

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
}
