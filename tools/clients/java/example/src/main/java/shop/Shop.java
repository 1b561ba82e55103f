package shop;

import jakarta.persistence.*;
import java.util.Map;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.bind.annotation.*;
import waybill.*;

/** An order service, and the billing service to which the relay posts its events. */
@SpringBootApplication
public class Shop {
    public static void main(String[] args) {
        SpringApplication.run(Shop.class, args);
    }

    @Entity(name = "biz_order")
    public static class Order {
        @Id @GeneratedValue(strategy = GenerationType.IDENTITY) Long id;
        long cents;
        long billed;
        String status;
    }

    @RestController
    static class OrderService {
        @PersistenceContext EntityManager entities;
        private final TransactionalOutbox outbox;

        OrderService(TransactionalOutbox outbox) { this.outbox = outbox; }

        @PostMapping("/orders") @Transactional // The order and its event commit together, or neither does.
        public long createOrder(@RequestParam long cents) {
            Order order = new Order();
            order.cents = cents;
            order.status = "CREATED";
            entities.persist(order);
            outbox.append(Event.of("ORDER_CREATED:" + order.id, "ORDER", order.id, "ORDER_CREATED")
                    .topic("order.created").payload(Map.of("orderId", order.id, "cents", cents))).orThrow();
            return order.id;
        }
    }

    @RestController
    static class Billing {
        @PersistenceContext EntityManager entities;
        private final TransactionalInbox inbox;

        Billing(TransactionalInbox inbox) { this.inbox = inbox; }

        @PostMapping("/billing") @Transactional
        public void bill(@RequestHeader("ce-id") String eventNo, @RequestBody Map<String, Long> order) {
            if (!inbox.consumeOnce("billing", eventNo)) return; // A repeated delivery has no second effect.
            entities.find(Order.class, order.get("orderId")).billed += order.get("cents");
        }
    }
}
