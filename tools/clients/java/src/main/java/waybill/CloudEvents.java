package waybill;

import static waybill.RefusedRequestException.malformed;

import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.Base64;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;

/**
 * Reads CloudEvents 1.0 from HTTP in binary, structured and batch mode. tests/integration/clients/receiving.md has the
 * steps.
 */
final class CloudEvents {
    private static final String CONTENT_TYPE = "datacontenttype";
    private static final String JSON = "application/json";
    private static final String BYTES = "application/octet-stream";
    private static final int LONGEST_NUMBER = 64;

    private CloudEvents() {
    }

    /** The headers' names are in lower case. The signed id is null if the request was not verified. */
    static List<ReceivedEvent> parse(Map<String, String> headers, byte[] body, String signedId) {
        String type = essence(headers.getOrDefault("content-type", ""));
        if (!type.startsWith("application/cloudevents")) return List.of(binary(headers, body, signedId));
        try {
            return switch (type) {
                case "application/cloudevents+json" -> List.of(structured(utf8(body, "the body")));
                case "application/cloudevents-batch+json" ->
                    JsonParser.elements(utf8(body, "the body")).stream().map(CloudEvents::structured).toList();
                default -> throw malformed("the event format is not JSON");
            };
        } catch (JsonFault fault) {
            throw malformed("the body is " + fault.getMessage());
        }
    }

    private static ReceivedEvent binary(Map<String, String> headers, byte[] body, String signedId) {
        Map<String, String> attributes = new HashMap<>();
        headers.forEach((name, value) -> {
            if (name.startsWith("ce-")) attributes.put(name.substring("ce-".length()), decoded(value));
        });
        String stated = attributes.remove(CONTENT_TYPE);
        // The signature does not cover ce-id, so a repeated request with another one must not count as a new event.
        String number = signedId == null ? null : decoded(signedId);
        if (number != null && isTooLong(number)) throw malformed("webhook-id is too long for an event number");
        String type = headers.getOrDefault("content-type", "");
        if (type.isEmpty()) type = stated == null || stated.isEmpty() ? typeOf(body) : stated;
        return eventOf(number, attributes, type, body);
    }

    private static String typeOf(byte[] body) {
        return textOf(body).filter(JsonParser::isValid).isPresent() ? JSON : BYTES;
    }

    private static ReceivedEvent structured(String text) {
        Map<String, String> members = JsonParser.members(text);
        String data = members.remove("data");
        members.values().removeIf("null"::equals);
        String base64 = members.remove("data_base64");
        members.replaceAll((name, json) -> unquoted(json));
        String type = members.remove(CONTENT_TYPE);
        if (type == null) type = base64 == null ? JSON : BYTES;
        if (base64 != null) {
            if (data != null && !"null".equals(data)) throw malformed("an event has both data and data_base64");
            return eventOf(null, members, type, bytesOf(base64));
        }
        if (data == null) return eventOf(null, members, type, new byte[0]);
        boolean isJson = essence(type).endsWith("/json") || essence(type).endsWith("+json");
        return eventOf(null, members, type, (isJson ? data : unquoted(data)).getBytes(StandardCharsets.UTF_8));
    }

    private static ReceivedEvent eventOf(String signedNo, Map<String, String> attributes, String type, byte[] body) {
        if (!"1.0".equals(attributes.get("specversion"))) throw malformed("an event's specversion is not 1.0");
        for (String name : List.of("id", "source", "type")) {
            if (attributes.getOrDefault(name, "").isEmpty()) throw malformed("an event has no " + name);
        }
        return new ReceivedEvent(signedNo == null ? numberOf(attributes) : signedNo, attributes.get("type"),
                attributes.getOrDefault("eventsource", attributes.get("source")), attributes.get("aggregatetype"),
                attributes.get("aggregateid"), attributes.get("topic"), type, body, Map.copyOf(attributes));
    }

    private static String numberOf(Map<String, String> attributes) {
        String own = attributes.getOrDefault("waybillno", "");
        String number = own.isEmpty() ? attributes.get("id") : own;
        if (!isTooLong(number)) return number;
        try {
            return HexFormat.of().formatHex(
                    MessageDigest.getInstance("SHA-256").digest(number.getBytes(StandardCharsets.UTF_8)));
        } catch (NoSuchAlgorithmException error) {
            throw new IllegalStateException("every JVM has SHA-256", error);
        }
    }

    private static boolean isTooLong(String number) {
        return number.codePointCount(0, number.length()) > LONGEST_NUMBER;
    }

    /** Returns a string's value, and the JSON text of anything else. */
    static String unquoted(String json) {
        return json.startsWith("\"") ? (String) JsonParser.parse(json) : json;
    }

    private static byte[] bytesOf(String json) {
        if (!json.startsWith("\"")) throw malformed("data_base64 is not a string");
        try {
            return Base64.getDecoder().decode(unquoted(json));
        } catch (IllegalArgumentException unreadable) {
            throw malformed("data_base64 is not base64");
        }
    }

    /** Undoes the escapes of CloudEvents' HTTP binding, which several of its SDKs do not apply. */
    private static String decoded(String header) {
        // Servers give a character for each byte. A wider one shows that this server has read UTF-8 itself.
        boolean isBytes = header.chars().allMatch(unit -> unit <= 0xFF);
        String whole = isBytes ? textOf(header.getBytes(StandardCharsets.ISO_8859_1)).orElse(header) : header;
        boolean isQuoted = whole.length() > 1 && whole.startsWith("\"") && whole.endsWith("\"");
        String text = isQuoted ? whole.substring(1, whole.length() - 1).replaceAll("(?s)\\\\(.)", "$1") : whole;
        return unescaped(text.getBytes(StandardCharsets.UTF_8)).orElse(whole);
    }

    /** URLDecoder would turn a plus into a blank, and replace bytes that are not UTF-8. */
    private static Optional<String> unescaped(byte[] raw) {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        int at = 0;
        while (at < raw.length) {
            if (raw[at] != '%') {
                bytes.write(raw[at++]);
            } else if (at + 2 < raw.length && HexFormat.isHexDigit(raw[at + 1]) && HexFormat.isHexDigit(raw[at + 2])) {
                bytes.write(HexFormat.fromHexDigit(raw[at + 1]) << 4 | HexFormat.fromHexDigit(raw[at + 2]));
                at += "%XX".length();
            } else {
                return Optional.empty();
            }
        }
        return textOf(bytes.toByteArray());
    }

    static String utf8(byte[] bytes, String what) {
        return textOf(bytes).orElseThrow(() -> malformed(what + " is not UTF-8"));
    }

    private static Optional<String> textOf(byte[] bytes) {
        try {
            return Optional.of(StandardCharsets.UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes)).toString());
        } catch (CharacterCodingException notUtf8) {
            return Optional.empty();
        }
    }

    private static String essence(String contentType) {
        return contentType.split(";", 2)[0].trim().toLowerCase(Locale.ROOT);
    }
}
