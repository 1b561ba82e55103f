package messages;

import com.baomidou.mybatisplus.annotation.IdType;
import com.baomidou.mybatisplus.annotation.TableId;
import com.baomidou.mybatisplus.annotation.TableName;
import java.math.BigDecimal;

@TableName("biz_invoice")
class Invoice {
    @TableId(type = IdType.ASSIGN_ID)
    Long id;
    String orderId;
    BigDecimal amount;

    Invoice(String orderId, BigDecimal amount) {
        this.orderId = orderId;
        this.amount = amount;
    }
}
