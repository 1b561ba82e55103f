package waybill.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Has a bean's method called for each event of its types. A return is a success, a
 * {@link waybill.RejectedEventException} makes the event dead, and any other throw is a retry.
 * {@link waybill.RetryLaterException} and {@link waybill.DependencyDownException} cost no attempt.
 *
 * <p>The method returns void. It may take the event, as a {@link waybill.HandlerEvent} or a
 * {@link waybill.ReceivedEvent}, and the payload: as bytes, as text, or as any type that the application's Jackson
 * mapper reads. Each attribute may hold placeholders such as <code>${billing.inbox}</code>.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.METHOD, ElementType.ANNOTATION_TYPE})
public @interface WaybillHandler {
    /** The event types, where {@code *} stands for all that have no handler. A placeholder may list several. */
    String[] value();

    /** The table, such as {@code biz_message_event}. The default is the outbox. */
    String table() default "";

    /** With a name, the method runs in a transaction that records the event in the inbox, so its work commits once. */
    String inbox() default "";
}
