package waybill.spring;

import java.util.Set;
import org.springframework.beans.factory.annotation.BeanFactoryAnnotationUtils;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.interceptor.TransactionAttribute;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.StringUtils;
import waybill.EventHandler;
import waybill.HandlerEvent;
import waybill.TransactionalInbox;
import waybill.internal.InboxRules;

/** Runs a handler in one of Spring's transactions, together with the inbox. It is thread-safe. */
final class InboxHandler implements EventHandler {
    private static final Set<Integer> LEAVING = Set.of(TransactionDefinition.PROPAGATION_REQUIRES_NEW,
            TransactionDefinition.PROPAGATION_NOT_SUPPORTED, TransactionDefinition.PROPAGATION_NEVER,
            TransactionDefinition.PROPAGATION_NESTED);

    private final String name;
    private final TransactionalInbox inbox;
    private final EventHandler handler;
    private final PlatformTransactionManager manager;
    private final DefaultTransactionDefinition definition = new DefaultTransactionDefinition();

    InboxHandler(HandlerMethod method, TransactionalInbox inbox, EventHandler handler) {
        this.name = method.inbox();
        this.inbox = inbox;
        this.handler = handler;
        // The method's own @Transactional only joins this transaction, so its settings must be applied here.
        AnnotationTransactionAttributeSource source = new AnnotationTransactionAttributeSource(false);
        source.setEmbeddedValueResolver(method.beans()::resolveEmbeddedValue);
        TransactionAttribute own = source.getTransactionAttribute(method.method(), method.owner());
        if (own != null) {
            if (LEAVING.contains(own.getPropagationBehavior())) {
                throw method.refusal("has an inbox, so its @Transactional must have the propagation REQUIRED");
            }
            definition.setIsolationLevel(own.getIsolationLevel());
            definition.setTimeout(own.getTimeout());
        }
        definition.setName(method.toString());
        Class<PlatformTransactionManager> type = PlatformTransactionManager.class;
        manager = own != null && StringUtils.hasText(own.getQualifier())
                ? BeanFactoryAnnotationUtils.qualifiedBeanOfType(method.beans(), type, own.getQualifier())
                : method.beans().getBeanProvider(type).getIfUnique();
        if (manager == null) throw method.refusal("has an inbox, which needs one primary transaction manager");
    }

    @Override
    public void handle(HandlerEvent event) throws Exception {
        TransactionStatus transaction = manager.getTransaction(definition);
        try {
            if (inbox.consumeOnce(name, event.eventNo())) {
                handler.handle(event);
                // The check is registered last, so that it also covers the application's BEFORE_COMMIT listeners.
                TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                    @Override
                    public void beforeCommit(boolean isReadOnly) {
                        InboxRules.requireIntact(inbox.consumeOnce(name, event.eventNo()));
                    }
                });
            }
        } catch (Throwable failure) {
            try {
                manager.rollback(transaction);
            } catch (RuntimeException broken) {
                failure.addSuppressed(broken);
            }
            throw failure;
        }
        // This throws if the handler has marked the transaction as rollback-only.
        manager.commit(transaction);
    }
}
