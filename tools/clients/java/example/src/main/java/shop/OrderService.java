package shop;

import com.fasterxml.jackson.annotation.JsonFormat;
import java.math.BigDecimal;
import java.time.LocalDateTime;
import java.time.ZoneId;
import java.util.Map;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RestController;
import waybill.Event;
import waybill.TransactionalOutbox;

@RestController
class OrderService {
    private final OrderMapper orders;
    private final TransactionalOutbox outbox;

    record NewOrder(String orderNo, long userId, BigDecimal orderAmount) {
    }

    record OrderCreated(long orderId, String orderNo, long userId, BigDecimal orderAmount, int orderStatus,
            @JsonFormat(pattern = "yyyy-MM-dd HH:mm:ss") LocalDateTime createTime) {
    }

    OrderService(OrderMapper orders, TransactionalOutbox outbox) {
        this.orders = orders;
        this.outbox = outbox;
    }

    /** The order and its event commit together, or neither does. */
    @PostMapping("/orders")
    @Transactional
    public long createOrder(@RequestBody NewOrder request) {
        Order order = new Order();
        order.orderNo = request.orderNo();
        order.userId = request.userId();
        order.orderAmount = request.orderAmount();
        order.orderStatus = Order.CREATED;
        order.createTime = LocalDateTime.now(ZoneId.of("Asia/Shanghai")).withNano(0);
        orders.insert(order);
        outbox.append(Event.of("OUTBOX_ORDER_CREATED_" + order.id, "ORDER", order.id, "ORDER_CREATED")
                .topic("order.event").routingKey("order.created")
                .headers(Map.of("tenantId", "default", "source", "order-service"))
                .payload(new OrderCreated(order.id, order.orderNo, order.userId, order.orderAmount, order.orderStatus,
                        order.createTime)));
        return order.id;
    }
}
