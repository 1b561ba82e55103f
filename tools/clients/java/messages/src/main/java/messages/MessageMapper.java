package messages;

import org.apache.ibatis.annotations.Insert;
import org.apache.ibatis.annotations.Mapper;

/** Writes messages as the service did before it had Waybill. */
@Mapper
interface MessageMapper {
    @Insert("""
            INSERT INTO biz_message_event
                (id, event_no, event_type, biz_type, biz_id, event_source, event_payload, create_time, update_time)
            VALUES (#{id}, CONCAT('EVT', #{id}), 'SEND_INVOICE', 'ORDER', #{orderId}, 'order-service',
                JSON_OBJECT('orderId', #{orderId}, 'userId', 10001, 'orderAmount', 199.00), NOW(), NOW())""")
    void askForInvoice(long id, String orderId);
}
