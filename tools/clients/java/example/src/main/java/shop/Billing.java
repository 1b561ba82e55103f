package shop;

import com.baomidou.mybatisplus.core.toolkit.IdWorker;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.apache.ibatis.annotations.Insert;
import org.apache.ibatis.annotations.Mapper;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.http.ResponseEntity;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RequestHeader;
import org.springframework.web.bind.annotation.RestController;
import waybill.ReceivedEvent;
import waybill.RefusedRequestException;
import waybill.TransactionalInbox;
import waybill.WebhookReceiver;

@RestController
class Billing {
    private final Bills bills;
    private final TransactionalInbox inbox;
    private final WebhookReceiver receiver;

    @Mapper
    interface Bills {
        @Insert("INSERT INTO biz_bill (id, order_id, amount) VALUES (#{id}, #{order.orderId}, #{order.orderAmount})")
        void add(long id, Map<?, ?> order);
    }

    Billing(Bills bills, TransactionalInbox inbox, @Value("${shop.secret-file}") String secrets) throws IOException {
        this.bills = bills;
        this.inbox = inbox;
        receiver = WebhookReceiver.of(Files.readAllLines(Path.of(secrets)));
    }

    /** A repeated delivery has no second effect. */
    @PostMapping("/billing")
    @Transactional
    public void bill(@RequestHeader Map<String, String> headers, @RequestBody(required = false) byte[] body) {
        for (ReceivedEvent event : receiver.receive(headers, body)) {
            if (inbox.consumeOnce("billing", event)) bills.add(IdWorker.getId(), (Map<?, ?>) event.json());
        }
    }

    @ExceptionHandler
    ResponseEntity<String> refuse(RefusedRequestException refusal) {
        return ResponseEntity.status(refusal.status()).body(refusal.getMessage());
    }

    /** The relay retries after a 500. The application's own advice might answer 200 or 404, which are final. */
    @ExceptionHandler
    ResponseEntity<Void> fail(Exception error) {
        LoggerFactory.getLogger(Billing.class).error("cannot bill", error);
        return ResponseEntity.internalServerError().build();
    }
}
