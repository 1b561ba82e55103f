package shop;

import com.baomidou.mybatisplus.core.toolkit.IdWorker;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import waybill.EventIdGenerator;

/** An order service, and the billing service to which the relay posts its events. */
@SpringBootApplication
public class Shop {
    public static void main(String[] args) {
        SpringApplication.run(Shop.class, args);
    }

    /**
     * Events get their Snowflake ids where the orders do. Ids decide the order of delivery, and those of several
     * servers can reverse the events of an order. So leave this bean out unless other code writes ids to the outbox.
     */
    @Bean
    EventIdGenerator eventIds() {
        return IdWorker::getId;
    }
}
