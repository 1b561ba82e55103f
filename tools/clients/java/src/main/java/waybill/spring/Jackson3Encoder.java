package waybill.spring;

import java.io.IOException;
import tools.jackson.core.JacksonException;
import tools.jackson.core.json.JsonWriteFeature;
import tools.jackson.databind.ObjectMapper;
import waybill.JsonEncoder;

/** Does for Jackson 3 what {@link Jackson2Encoder} does. */
record Jackson3Encoder(ObjectMapper mapper) implements JsonEncoder {
    @Override
    public String encode(Object value) throws IOException {
        try {
            return mapper.writer().without(JsonWriteFeature.WRITE_NAN_AS_STRINGS).writeValueAsString(value);
        } catch (JacksonException error) {
            throw new IOException(error);
        }
    }
}
