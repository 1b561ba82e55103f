package waybill.spring;

import com.fasterxml.jackson.core.json.JsonWriteFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import waybill.JsonEncoder;

/** Serialises as the application's mapper does, except that NaN stays bare and is refused instead of becoming text. */
record Jackson2Encoder(ObjectMapper mapper) implements JsonEncoder {
    @Override
    public String encode(Object value) throws IOException {
        return mapper.writer().without(JsonWriteFeature.WRITE_NAN_AS_STRINGS).writeValueAsString(value);
    }
}
