package waybill.spring;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.Comparator;
import java.util.List;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.springframework.aop.framework.autoproxy.AutoProxyUtils;
import org.springframework.aop.scope.ScopedProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.Order;
import org.springframework.core.env.Environment;
import org.springframework.core.type.classreading.SimpleMetadataReaderFactory;
import org.springframework.scheduling.annotation.Async;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;
import org.springframework.util.StringUtils;
import waybill.EventHandler;
import waybill.TransactionalInbox;

/** A bean's method with {@link WaybillHandler}. The owner is the bean's class behind any proxy. */
record HandlerMethod(ConfigurableListableBeanFactory beans, String beanName, Class<?> owner, Method method,
        WaybillHandler annotation) {

    /** Reflection lists methods in no fixed order, so those of equal {@code @Order} go by their names. */
    static List<HandlerMethod> findAll(ConfigurableListableBeanFactory beans) {
        return Stream.of(beans.getBeanNamesForType(Object.class, true, false))
                .filter(name -> !ScopedProxyUtils.isScopedTarget(name)).flatMap(name -> find(beans, name).stream())
                .sorted(Comparator.comparingInt(HandlerMethod::order).thenComparing(HandlerMethod::toString)).toList();
    }

    private static List<HandlerMethod> find(ConfigurableListableBeanFactory beans, String name) {
        Class<?> type = null;
        try {
            String scoped = ScopedProxyUtils.getTargetBeanName(name);
            type = AutoProxyUtils.determineTargetClass(beans, beans.containsBean(scoped) ? scoped : name);
            if (type == null) return List.of();
            Class<?> owner = ClassUtils.getUserClass(type);
            if (owner.getName().startsWith("org.springframework.")) return List.of();
            MethodIntrospector.MetadataLookup<WaybillHandler> lookup =
                    method -> AnnotatedElementUtils.findMergedAnnotation(method, WaybillHandler.class);
            return MethodIntrospector.selectMethods(owner, lookup).entrySet().stream()
                    .map(one -> new HandlerMethod(beans, name, owner, one.getKey(), one.getValue())).toList();
        } catch (RuntimeException | LinkageError unreadable) {
            if (hasHandlerInClassFile(type)) {
                throw new IllegalStateException("the bean '" + name + "' has a @WaybillHandler, but the methods of "
                        + type.getName() + " cannot be read", unreadable);
            }
            // A library's bean may name classes that the application does not have.
            SpringLogger.INSTANCE.log(Level.DEBUG, "cannot look for handlers in the bean " + name, unreadable);
            return List.of();
        }
    }

    /** Unlike reflection, this loads none of the classes that the methods name. It includes inherited methods. */
    private static boolean hasHandlerInClassFile(Class<?> type) {
        if (type == null || type.getName().startsWith("java.")) return false;
        if (hasHandlerInClassFile(type.getSuperclass())
                || Stream.of(type.getInterfaces()).anyMatch(HandlerMethod::hasHandlerInClassFile)) {
            return true;
        }
        try {
            return new SimpleMetadataReaderFactory(type.getClassLoader()).getMetadataReader(type.getName())
                    .getAnnotationMetadata().hasAnnotatedMethods(WaybillHandler.class.getName());
        } catch (IOException | RuntimeException | LinkageError unreadable) {
            // A generated class, such as a proxy, has no file.
            return false;
        }
    }

    List<String> types() {
        List<String> types = Stream.of(annotation.value()).flatMap(type -> type.contains("${")
                ? Stream.of(StringUtils.tokenizeToStringArray(resolved(type), ",")) : Stream.of(type))
                .distinct().toList();
        if (types.isEmpty()) throw refusal("names no event type");
        return types;
    }

    String table() {
        String table = resolved(annotation.table());
        return table.isEmpty() ? WaybillHandlers.OUTBOX : table;
    }

    String inbox() {
        return resolved(annotation.inbox());
    }

    /** Returns what calls the method through the bean's proxy, or throws if the method can't be a handler. */
    EventHandler handler() {
        if (method.getReturnType() != void.class) {
            throw refusal("must return void, and only when its work is done; wait for a future inside the method");
        }
        if (AnnotatedElementUtils.hasAnnotation(method, Async.class)
                || AnnotatedElementUtils.hasAnnotation(owner, Async.class)) {
            throw refusal("must not be @Async, since it would return before its work is done");
        }
        Object bean = beans.getBean(beanName);
        if (AopUtils.isCglibProxy(bean)
                && (method.getModifiers() & (Modifier.PRIVATE | Modifier.FINAL | Modifier.STATIC)) != 0) {
            throw refusal("must not be private, final or static, since the bean's proxy can't pass such a call on");
        }
        Method invocable = AopUtils.selectInvocableMethod(method, bean.getClass());
        ReflectionUtils.makeAccessible(invocable);
        Supplier<Object> target = beans.isSingleton(beanName) ? () -> bean : () -> beans.getBean(beanName);
        HandlerArguments arguments = new HandlerArguments(this);
        EventHandler call = event -> {
            try {
                invocable.invoke(target.get(), arguments.of(event));
            } catch (InvocationTargetException failure) {
                ReflectionUtils.rethrowException(failure.getCause());
            }
        };
        if (inbox().isEmpty()) return call;
        TransactionalInbox inbox = beans.getBeanProvider(TransactionalInbox.class).getIfUnique();
        if (inbox == null) throw refusal("has an inbox, which needs spring-jdbc and one primary DataSource");
        return new InboxHandler(this, inbox, call);
    }

    IllegalStateException refusal(String why) {
        return new IllegalStateException("the @WaybillHandler " + this + " " + why);
    }

    private int order() {
        Order order = AnnotatedElementUtils.findMergedAnnotation(method, Order.class);
        return order == null ? Ordered.LOWEST_PRECEDENCE : order.value();
    }

    private String resolved(String text) {
        return beans.getBean(Environment.class).resolveRequiredPlaceholders(text);
    }

    @Override
    public String toString() {
        return owner.getName() + "." + method.getName();
    }
}
