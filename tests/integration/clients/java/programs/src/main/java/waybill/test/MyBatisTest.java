package waybill.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static waybill.test.Database.event;

import com.baomidou.dynamic.datasource.annotation.DSTransactional;
import com.baomidou.dynamic.datasource.toolkit.DynamicDataSourceContextHolder;
import java.util.List;
import org.apache.ibatis.annotations.Insert;
import org.apache.ibatis.annotations.Mapper;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.dao.DuplicateKeyException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.support.TransactionTemplate;
import waybill.EventIdGenerator;
import waybill.TransactionalInbox;
import waybill.TransactionalOutbox;
import waybill.spring.SpringTransactions;

@Timeout(300)
class MyBatisTest {
    @Mapper
    interface Payments {
        @Insert("INSERT INTO payment VALUES (#{id})")
        void add(long id);
    }

    @EnableAutoConfiguration
    static class CountingIds {
        /** The id shows how many payments had reached the database when it was made. */
        @Bean
        EventIdGenerator ids(JdbcTemplate jdbc) {
            return () -> 100 + jdbc.queryForObject("SELECT count(*) FROM payment", Long.class);
        }
    }

    @EnableAutoConfiguration
    static class Dynamic {
        @Bean
        Transactions transactions() {
            return new Transactions();
        }
    }

    static class Transactions {
        @DSTransactional
        public void run(Runnable work) {
            work.run();
        }
    }

    @Test
    void aBatchIsFlushedBeforeTheEventGetsItsId() throws Exception {
        try (Database database = Database.lastMysql();
                ConfigurableApplicationContext context = Boot.start(CountingIds.class, database.jdbcUrl(),
                        List.of(Boot.With.MYBATIS), "mybatis-plus.executor-type=batch")) {
            database.sql("CREATE TABLE payment (id BIGINT PRIMARY KEY)");
            Payments payments = context.getBean(Payments.class);
            TransactionalOutbox outbox = context.getBean(TransactionalOutbox.class);
            context.getBean(TransactionTemplate.class).executeWithoutResult(status -> {
                payments.add(1);
                outbox.append(event("A"));
                payments.add(2);
                outbox.appendAll(List.of(event("B"), event("C").id(200)));
                payments.add(1);
                // A failed flush must look as it would have at the commit.
                assertThrows(DuplicateKeyException.class, () -> outbox.append(event("D")));
            });
            assertEquals("101,102,200", database.sql("SELECT group_concat(id ORDER BY id) FROM biz_outbox_event"));
        }
    }

    @Test
    void dsTransactionalIsATransaction() throws Exception {
        String sources = "spring.datasource.dynamic.datasource.";
        try (Database master = Database.lastMysql(); Database second = Database.sqlite();
                ConfigurableApplicationContext context = Boot.start(Dynamic.class, "",
                        List.of(Boot.With.MYBATIS, Boot.With.DYNAMIC), sources + "master.url=" + master.jdbcUrl(),
                        sources + "second.url=" + second.jdbcUrl(),
                        "spring.datasource.dynamic.hikari.max-pool-size=2")) {
            master.sql("CREATE TABLE payment (id BIGINT PRIMARY KEY)");
            Transactions transactions = context.getBean(Transactions.class);
            TransactionalOutbox outbox = context.getBean(TransactionalOutbox.class);
            TransactionalInbox inbox = context.getBean(TransactionalInbox.class);
            assertThrows(IllegalTransactionStateException.class, () -> outbox.append(event("outside")));
            assertThrows(ArithmeticException.class, () -> transactions.run(() -> {
                context.getBean(Payments.class).add(1);
                outbox.append(event("undone"));
                assertTrue(inbox.consumeOnce("billing", "E"));
                throw new ArithmeticException();
            }));
            transactions.run(() -> {
                context.getBean(Payments.class).add(1);
                outbox.append(event("A"));
                assertTrue(inbox.consumeOnce("billing", "E"));
                TransactionalInbox apart = SpringTransactions.inbox(new DriverManagerDataSource(master.jdbcUrl()));
                assertThrows(IllegalTransactionStateException.class, () -> apart.consumeOnce("billing", "F"));
                DynamicDataSourceContextHolder.push("second");
                outbox.append(event("B"));
                DynamicDataSourceContextHolder.poll();
            });
            context.getBean(TransactionTemplate.class)
                    .executeWithoutResult(status -> assertFalse(inbox.consumeOnce("billing", "E")));
            assertEquals(List.of(List.of("A"), List.of("B")), List.of(master.numbers(), second.numbers()));
        }
    }
}
