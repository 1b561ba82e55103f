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

    /** Events get their Snowflake ids where the orders do. */
    @Bean
    EventIdGenerator eventIds() {
        return IdWorker::getId;
    }
}
