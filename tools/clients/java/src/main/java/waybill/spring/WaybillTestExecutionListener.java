package waybill.spring;

import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.WeakHashMap;
import org.springframework.beans.factory.BeanFactoryUtils;
import org.springframework.test.context.TestContext;
import org.springframework.test.context.support.AbstractTestExecutionListener;

/**
 * Pauses the handlers of cached contexts that no test is using, which would take the events of other tests. Spring's
 * test framework finds it by itself. It is thread-safe.
 */
public final class WaybillTestExecutionListener extends AbstractTestExecutionListener {
    // Each test class has its own listener, while the cache is the JVM's. The class's monitor guards these.
    private static final Set<WaybillHandlers> KNOWN = Collections.newSetFromMap(new WeakHashMap<>());
    private static final Set<WaybillHandlers> PAUSED = Collections.newSetFromMap(new WeakHashMap<>());
    private static final Map<Thread, Collection<WaybillHandlers>> IN_TEST = new HashMap<>();

    /** The context is loaded by then, and the test's transaction, which could block a start, has not begun. */
    @Override
    public int getOrder() {
        return 3900;
    }

    @Override
    public void beforeTestClass(TestContext test) {
        switchTo(handlersOf(test));
    }

    @Override
    public void prepareTestInstance(TestContext test) {
        switchTo(handlersOf(test));
    }

    @Override
    public void beforeTestMethod(TestContext test) {
        Collection<WaybillHandlers> own = handlersOf(test);
        setInTest(own);
        switchTo(own);
    }

    @Override
    public void afterTestMethod(TestContext test) {
        setInTest(List.of());
    }

    @Override
    public void afterTestClass(TestContext test) {
        switchTo(List.of());
    }

    private static Collection<WaybillHandlers> handlersOf(TestContext test) {
        return !test.hasApplicationContext() ? List.of() : BeanFactoryUtils.beansOfTypeIncludingAncestors(
                test.getApplicationContext(), WaybillHandlers.class, false, false).values();
    }

    private static synchronized void setInTest(Collection<WaybillHandlers> used) {
        IN_TEST.compute(Thread.currentThread(), (thread, earlier) -> used.isEmpty() ? null : used);
    }

    private static synchronized void switchTo(Collection<WaybillHandlers> own) {
        for (WaybillHandlers other : KNOWN) {
            if (own.contains(other) || IN_TEST.values().stream().anyMatch(used -> used.contains(other))) continue;
            if (other.isRunning()) {
                PAUSED.add(other);
                other.stop();
            }
        }
        KNOWN.addAll(own);
        for (WaybillHandlers handlers : own) {
            if (PAUSED.contains(handlers)) handlers.start();
            PAUSED.remove(handlers);
        }
    }
}
