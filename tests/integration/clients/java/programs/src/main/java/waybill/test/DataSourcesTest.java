package waybill.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.alibaba.druid.pool.DruidDataSource;
import com.baomidou.dynamic.datasource.DynamicRoutingDataSource;
import com.baomidou.dynamic.datasource.ds.ItemDataSource;
import com.zaxxer.hikari.HikariDataSource;
import java.lang.reflect.Proxy;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.postgresql.ds.PGSimpleDataSource;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.jdbc.datasource.UserCredentialsDataSourceAdapter;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import waybill.Handlers;
import waybill.HandlersBuilder;
import waybill.internal.StoreLogin;

/** What the relay learns from each kind of DataSource. */
@Timeout(300)
class DataSourcesTest {
    private static HandlersBuilder handlers(DataSource source) {
        return Handlers.on(source).program(Database.program()).handle("*", event -> { });
    }

    private static List<DataSource> wrappersOf(DataSource pool) {
        DynamicRoutingDataSource dynamic = new DynamicRoutingDataSource(List.of());
        dynamic.addDataSource("master", new ItemDataSource("master", pool, pool, false, false, null));
        AbstractRoutingDataSource routing = new AbstractRoutingDataSource() {
            @Override
            protected Object determineCurrentLookupKey() {
                return null;
            }
        };
        routing.setTargetDataSources(Map.of());
        routing.setDefaultTargetDataSource(pool);
        routing.afterPropertiesSet();
        DataSource proxy = (DataSource) Proxy.newProxyInstance(DataSourcesTest.class.getClassLoader(),
                new Class<?>[] {DataSource.class}, (self, method, values) -> method.invoke(pool, values));
        return List.of(pool, dynamic, new LazyConnectionDataSourceProxy(routing), proxy);
    }

    @Test
    void theRelayIsToldTheZoneOfThePool() throws Exception {
        try (Database database = Database.lastMysql(false); HikariDataSource pool = Login.of(database).pool()) {
            pool.addDataSourceProperty("connectionTimeZone", "GMT+3");
            assertTrue(StoreLogin.of(pool).url().contains("connectionTimeZone=GMT%2B3"));
        }
    }

    @Test
    void everyPoolAndWrapperTellsItsLoginAndTls() throws Exception {
        try (Database database = Database.lastMysql(); HikariDataSource hikari = Login.of(database).pool();
                DruidDataSource druid = new DruidDataSource()) {
            Login login = Login.of(database);
            Properties properties = new Properties();
            properties.putAll(Map.of("sslMode", "REQUIRED", "useLocalSessionState", "true"));
            hikari.setDataSourceProperties(properties);
            druid.setUrl(login.url() + "?sslMode=DISABLED");
            druid.setUsername(login.user());
            druid.setPassword(login.password());
            druid.setConnectProperties(properties);
            DriverManagerDataSource plain = new DriverManagerDataSource(login.url(), login.user(), login.password());
            plain.setConnectionProperties(properties);
            for (DataSource pool : List.of(hikari, druid, plain)) {
                for (DataSource source : wrappersOf(pool)) {
                    StoreLogin found = StoreLogin.of(source);
                    assertEquals(new Login(login.url() + "?sslMode=REQUIRED", login.user(), login.password()),
                            new Login(found.url(), found.user(), Objects.toString(found.password(), "")));
                }
                handlers(pool).start().close();
            }
            UserCredentialsDataSourceAdapter secretive = new UserCredentialsDataSourceAdapter();
            secretive.setTargetDataSource(plain);
            String refusal = assertThrows(IllegalStateException.class, handlers(secretive)::start).getMessage();
            assertTrue(refusal.matches(".*UserCredentialsDataSourceAdapter.*waybill.handlers.store.*"), refusal);
            handlers(secretive).store(login.url()).user(login.user()).password(login.password()).start().close();
        }
    }

    @Test
    void thePoolsSchemaIsTheRelays() throws Exception {
        try (Database database = Database.postgres(); HikariDataSource pool = new HikariDataSource()) {
            database.sql("CREATE SCHEMA billing");
            PGSimpleDataSource driver = new PGSimpleDataSource();
            driver.setUrl(database.jdbcUrl());
            pool.setDataSource(driver);
            pool.setMaximumPoolSize(1);
            pool.setSchema("billing");
            handlers(pool).createTables(true).start().close();
            assertEquals("0", database.sql("SELECT count(*) FROM billing.biz_outbox_event"));
        }
    }

    @Test
    void aRestartAsksTheDataSourceAgain() throws Exception {
        try (Database first = Database.sqlite(); Database second = Database.sqlite()) {
            DriverManagerDataSource source = new DriverManagerDataSource(first.jdbcUrl());
            second.append(Database.event("E1"));
            try (Handlers handlers = handlers(source).start()) {
                source.setUrl(second.jdbcUrl());
                ProcessHandle.current().children().forEach(ProcessHandle::destroyForcibly);
                second.await("2", "SELECT publish_status FROM biz_outbox_event");
                assertEquals(1, handlers.status().restarts());
            }
        }
    }
}
