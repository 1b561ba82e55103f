package shop;

import com.baomidou.mybatisplus.annotation.IdType;
import com.baomidou.mybatisplus.annotation.TableId;
import com.baomidou.mybatisplus.annotation.TableName;
import java.math.BigDecimal;
import java.time.LocalDateTime;

@TableName("biz_order")
class Order {
    static final int CREATED = 0;

    @TableId(type = IdType.ASSIGN_ID)
    Long id;
    String orderNo;
    Long userId;
    BigDecimal orderAmount;
    Integer orderStatus;
    LocalDateTime createTime;
}
