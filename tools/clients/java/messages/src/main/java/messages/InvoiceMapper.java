package messages;

import com.baomidou.mybatisplus.core.mapper.BaseMapper;
import org.apache.ibatis.annotations.Mapper;

@Mapper
interface InvoiceMapper extends BaseMapper<Invoice> {
}
