package waybill;

import java.util.Base64;
import java.util.Map;
import java.util.Objects;

/** A whole payload or set of headers that is JSON text already. It is validated, and stored as it is. */
public record RawJson(String text) {
    /** Wraps the text, which must not be null. */
    public RawJson {
        Objects.requireNonNull(text, "text");
    }

    /** Returns a payload that is delivered as these bytes, with a type such as {@code application/x-protobuf}. */
    public static RawJson binary(String contentType, byte[] bytes) {
        String base64 = Base64.getEncoder().encodeToString(bytes);
        return new RawJson(JsonWriter.write(Map.of(BinaryBody.TYPE, contentType, BinaryBody.BYTES, base64)));
    }
}
