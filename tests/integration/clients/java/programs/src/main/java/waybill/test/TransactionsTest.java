package waybill.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.DynamicTest.dynamicTest;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NOT_SUPPORTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_SUPPORTS;
import static waybill.test.Database.event;

import jakarta.persistence.EntityManagerFactory;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.Timeout;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.jdbc.datasource.lookup.IsolationLevelDataSourceRouter;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;
import waybill.Outbox;
import waybill.spring.SpringTransactions;

/** Each call is stored or refused, on a pool that discards what nobody commits. */
@Timeout(300)
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
class TransactionsTest {
    private final Database database = Database.lastMysql();
    private final ConfigurableApplicationContext context = Boot.start(Application.class, database.jdbcUrl(),
            List.of(Boot.With.JPA), "spring.datasource.hikari.auto-commit=false");
    private final DataSource pool = context.getBean(DataSource.class);
    private final PlatformTransactionManager other =
            new DataSourceTransactionManager(new DriverManagerDataSource("jdbc:h2:mem:"));
    /** Spring only logs what is thrown in afterCompletion, so the callbacks collect the refusals. */
    private final List<RuntimeException> refusals = new ArrayList<>();

    @EnableAutoConfiguration
    static class Application {
    }

    /** Where a call is made, and whether it must be stored. */
    private record Place(String name, boolean isStored, UnaryOperator<Runnable> around) {
    }

    @AfterAll
    void close() throws Exception {
        context.close();
        database.close();
    }

    @TestFactory
    Stream<DynamicTest> underEveryManager() {
        DataSourceTransactionManager listening = new DataSourceTransactionManager(pool);
        listening.addListener(context.getBean(TransactionExecutionListener.class));
        return Stream.of(tests("JDBC", pool, places(new DataSourceTransactionManager(pool))),
                tests("JPA", pool, places(new JpaTransactionManager(context.getBean(EntityManagerFactory.class)))),
                tests("Boot's JDBC", pool, placesInBoot(listening)),
                tests("Boot's JPA", pool, placesInBoot(context.getBean(PlatformTransactionManager.class))))
                .flatMap(tests -> tests);
    }

    @TestFactory
    Stream<DynamicTest> behindProxies() {
        IsolationLevelDataSourceRouter router = new IsolationLevelDataSourceRouter();
        router.setTargetDataSources(Map.of());
        router.setDefaultTargetDataSource(pool);
        router.afterPropertiesSet();
        PlatformTransactionManager direct = new DataSourceTransactionManager(pool);
        Stream<DynamicTest> aware = tests("aware", new TransactionAwareDataSourceProxy(pool), places(direct));
        return Stream.concat(aware, Stream.of(new LazyConnectionDataSourceProxy(pool), router).flatMap(proxy -> {
            PlatformTransactionManager own = new DataSourceTransactionManager(proxy);
            String name = proxy.getClass().getSimpleName();
            return Stream.concat(tests(name, proxy, Stream.of(
                    new Place("in its transaction", true, call -> in(own, call)),
                    new Place("in afterCommit", false, call -> in(own, afterCommit(call))),
                    new Place("in its target's transaction", false, call -> in(direct, call)))),
                    tests(name, pool, Stream.of(new Place("on its target", false, call -> in(own, call)))));
        }));
    }

    private Stream<Place> places(PlatformTransactionManager own) {
        return Stream.of(new Place("outside", false, call -> call),
                new Place("inside", true, call -> in(own, call)),
                new Place("SUPPORTS alone", false, call -> in(own, PROPAGATION_SUPPORTS, call)),
                new Place("SUPPORTS inside", true, call -> in(own, in(own, PROPAGATION_SUPPORTS, call))),
                new Place("NOT_SUPPORTED", false, call -> in(own, in(own, PROPAGATION_NOT_SUPPORTED, call))),
                new Place("in another's", false, call -> in(other, call)),
                new Place("in another's inside", true, call -> in(own, in(other, call))),
                new Place("inside another's", true, call -> in(other, in(own, call))),
                new Place("beforeCommit", true, call -> in(own, beforeCommit(call))),
                new Place("afterCommit", false, call -> in(own, afterCommit(call))),
                new Place("afterCommit, REQUIRED", false, call -> in(own, afterCommit(in(own, call)))),
                new Place("afterCommit, REQUIRES_NEW", true, call -> in(own, afterCommit(anew(own, call)))),
                new Place("afterCommit, in another's", false, call -> in(own, afterCommit(in(other, call)))),
                new Place("another's afterCommit, REQUIRED", true, call -> in(other, afterCommit(in(own, call)))),
                new Place("afterCompletion", false, call -> in(own, afterCompletion(call))),
                new Place("afterCompletion, REQUIRED", false, call -> in(own, afterCompletion(in(own, call)))),
                new Place("afterCompletion, REQUIRES_NEW", true, call -> in(own, afterCompletion(anew(own, call)))));
    }

    /** The call stack alone cannot tell these from a transaction that has ended. */
    private Stream<Place> placesInBoot(PlatformTransactionManager own) {
        return Stream.concat(places(own), Stream.of(
                new Place("another's afterCommit inside", true, call -> in(own, in(other, afterCommit(call)))),
                new Place("REQUIRES_NEW with a callback of the same class", true,
                        call -> in(own, afterCommit(anew(own, () -> {
                            afterCommit(() -> { }).run();
                            call.run();
                        }))))));
    }

    private Stream<DynamicTest> tests(String setting, DataSource source, Stream<Place> places) {
        return places.map(place -> dynamicTest(setting + ": " + place.name(), () -> {
            String number = UUID.randomUUID().toString();
            check(place, source, "biz_outbox_event", number,
                    () -> SpringTransactions.outbox(source, new Outbox()).append(event(number)));
            check(place, source, "biz_event_inbox", number,
                    () -> SpringTransactions.inbox(source).consumeOnce("billing", number));
        }));
    }

    private void check(Place place, DataSource source, String table, String number, Runnable call) {
        refusals.clear();
        collect(place.around().apply(() -> {
            // A query binds a connection to any scope, also to one that will not commit it.
            new JdbcTemplate(source).execute("SELECT 1");
            call.run();
        }));
        int rows = new JdbcTemplate(pool).queryForObject(
                "SELECT count(*) FROM " + table + " WHERE event_no = ?", Integer.class, number);
        assertEquals(place.isStored() ? "1 stored, refused by []"
                : "0 stored, refused by [" + IllegalTransactionStateException.class + "]",
                rows + " stored, refused by " + refusals.stream().map(Object::getClass).toList(), refusals::toString);
    }

    private void collect(Runnable work) {
        try {
            work.run();
        } catch (RuntimeException refusal) {
            refusals.add(refusal);
        }
    }

    private static Runnable in(PlatformTransactionManager manager, Runnable work) {
        return in(manager, PROPAGATION_REQUIRED, work);
    }

    private static Runnable anew(PlatformTransactionManager manager, Runnable work) {
        return in(manager, PROPAGATION_REQUIRES_NEW, work);
    }

    private static Runnable in(PlatformTransactionManager manager, int propagation, Runnable work) {
        TransactionTemplate template = new TransactionTemplate(manager);
        template.setPropagationBehavior(propagation);
        return () -> template.executeWithoutResult(status -> work.run());
    }

    private static Runnable beforeCommit(Runnable work) {
        return () -> TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void beforeCommit(boolean readOnly) {
                work.run();
            }
        });
    }

    private static Runnable afterCommit(Runnable work) {
        return () -> TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                work.run();
            }
        });
    }

    private Runnable afterCompletion(Runnable work) {
        return () -> TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCompletion(int status) {
                collect(work);
            }
        });
    }
}
