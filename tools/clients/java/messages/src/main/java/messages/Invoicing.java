package messages;

import java.math.BigDecimal;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.stereotype.Component;
import waybill.spring.WaybillHandler;

@Component
class Invoicing {
    record Order(String orderId, BigDecimal orderAmount) { }
    @Autowired InvoiceMapper invoices;

    @WaybillHandler(value = "SEND_INVOICE", table = "biz_message_event", inbox = "billing")
    void sendInvoice(Order order) {
        invoices.insert(new Invoice(order.orderId(), order.orderAmount()));
    }
}
