package waybill.spring;

import java.util.List;
import org.apache.ibatis.session.ExecutorType;
import org.mybatis.spring.SqlSessionHolder;
import org.springframework.dao.support.DataAccessUtils;
import org.springframework.dao.support.PersistenceExceptionTranslator;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** The current thread's MyBatis sessions. The class is loaded only if the application has MyBatis. */
final class MyBatis {
    private MyBatis() {
    }

    /** Runs the statements that a batch executor would hold back until the commit. */
    static void flush() {
        for (Object resource : List.copyOf(TransactionSynchronizationManager.getResourceMap().values())) {
            if (!(resource instanceof SqlSessionHolder holder) || holder.getExecutorType() != ExecutorType.BATCH) {
                continue;
            }
            try {
                holder.getSqlSession().flushStatements();
            } catch (RuntimeException error) {
                // The caller gets what the commit would have thrown, such as a DuplicateKeyException.
                PersistenceExceptionTranslator translator = holder.getPersistenceExceptionTranslator();
                throw translator == null ? error : DataAccessUtils.translateIfNecessary(error, translator);
            }
        }
    }
}
