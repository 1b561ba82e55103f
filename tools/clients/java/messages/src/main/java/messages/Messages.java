package messages;

import com.baomidou.mybatisplus.core.toolkit.IdWorker;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;

/** {@code java -jar messages.jar ORDER...} writes a message for each order, and goes on handling messages. */
@SpringBootApplication
public class Messages {
    public static void main(String[] args) {
        SpringApplication.run(Messages.class, args);
    }

    @Bean
    ApplicationRunner orders(MessageMapper messages) {
        return args -> args.getNonOptionArgs().forEach(order -> messages.askForInvoice(IdWorker.getId(), order));
    }
}
