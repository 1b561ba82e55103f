package waybill;

import java.io.IOException;

/** Turns a payload into JSON text, as Jackson's {@code mapper::writeValueAsString} does. It must be thread-safe. */
@FunctionalInterface
public interface JsonEncoder {
    /** Returns the JSON text of the value. An IOException becomes an {@link InvalidEventException}. */
    String encode(Object value) throws IOException;
}
