package waybill;

import java.lang.reflect.Method;
import java.lang.reflect.RecordComponent;
import java.time.Instant;
import java.util.Arrays;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/** Serialises plain values for applications without a JSON library. What it returns needs no further check. */
final class JsonWriter {
    private static final ClassValue<List<Method>> ACCESSORS = new ClassValue<>() {
        @Override
        protected List<Method> computeValue(Class<?> type) {
            List<Method> all = Arrays.stream(type.getRecordComponents()).map(RecordComponent::getAccessor).toList();
            all.forEach(Method::trySetAccessible);
            return all;
        }
    };

    private final StringBuilder out = new StringBuilder(256);

    private JsonWriter() {
    }

    static String write(Object value) {
        JsonWriter writer = new JsonWriter();
        writer.value(value, 0);
        return writer.out.toString();
    }

    private void value(Object value, int depth) {
        if (value instanceof String text) {
            string(text);
        } else if (value == null || value instanceof Boolean || value instanceof Integer || value instanceof Long) {
            out.append(value);
        } else if (value instanceof Number) {
            number(value.toString());
        } else if (value instanceof Map<?, ?> members) {
            object(members, deeper(depth));
        } else if (value instanceof Collection<?> elements) {
            array(elements, deeper(depth));
        } else if (value instanceof Record && !(value instanceof RawJson)) {
            object(componentsOf(value), deeper(depth));
        } else if (value instanceof Enum<?> constant) {
            string(constant.name());
        } else if (value instanceof UUID || value instanceof Instant) {
            string(value.toString());
        } else {
            throw new JsonFault("not valid JSON: it holds a " + value.getClass().getTypeName()
                    + "; convert it, or give the outbox an encoder");
        }
    }

    private void number(String literal) {
        // Any class can extend Number, and a Double may be NaN.
        try {
            JsonParser.parse(literal);
        } catch (JsonFault fault) {
            throw new JsonFault("not valid JSON: a number is not finite; NaN and Infinity are not JSON");
        }
        out.append(literal);
    }

    private void object(Map<?, ?> members, int depth) {
        int start = out.append('{').length();
        for (Map.Entry<?, ?> member : members.entrySet()) {
            if (!(member.getKey() instanceof String key)) throw new JsonFault("not valid JSON: a key is not a String");
            if (out.length() > start) out.append(',');
            string(key);
            out.append(':');
            value(member.getValue(), depth);
        }
        out.append('}');
    }

    private void array(Collection<?> elements, int depth) {
        int start = out.append('[').length();
        for (Object element : elements) {
            if (out.length() > start) out.append(',');
            value(element, depth);
        }
        out.append(']');
    }

    private void string(String text) {
        if (!Limits.isUnicode(text)) throw new JsonFault("not valid JSON: a string is not valid UTF-8");
        out.append('"');
        int from = 0;
        for (int at = 0; at < text.length(); at++) {
            char c = text.charAt(at);
            if (c >= ' ' && c != '"' && c != '\\') continue;
            out.append(text, from, at).append('\\');
            if (c >= ' ' || c == '\n') {
                out.append(c == '\n' ? 'n' : c);
            } else {
                out.append(c < 0x10 ? "u000" : "u00").append(Integer.toHexString(c));
            }
            from = at + 1;
        }
        out.append(text.substring(from)).append('"');
    }

    private static int deeper(int depth) {
        if (depth == JsonParser.MAX_DEPTH) throw new JsonFault("not valid JSON: " + JsonParser.deeperThan(depth));
        return depth + 1;
    }

    private static Map<String, Object> componentsOf(Object record) {
        Map<String, Object> components = new LinkedHashMap<>();
        for (Method accessor : ACCESSORS.get(record.getClass())) {
            try {
                components.put(accessor.getName(), accessor.invoke(record));
            } catch (ReflectiveOperationException error) {
                throw new IllegalArgumentException("cannot call " + accessor, error);
            }
        }
        return components;
    }
}
