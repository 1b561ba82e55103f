package waybill;

import java.util.Locale;
import java.util.Map;
import java.util.regex.Pattern;

/** Checks a payload that wraps bytes, which the relay unwraps and could not deliver if it were damaged. */
final class BinaryBody {
    static final String TYPE = "waybill:datacontenttype";
    static final String BYTES = "data_base64";

    private static final Pattern START = Pattern.compile("\\s*\\{\\s*\"(?:" + TYPE + "|" + BYTES + ")");
    private static final Pattern MEDIA_TYPE = Pattern.compile("\\p{Alnum}[ -~&&[^;/]]*/[ -~&&[^;]][ -~]*(?<! )");
    private static final Pattern BASE64 = Pattern.compile("[A-Za-z0-9+/]*+=*+");
    private static final int LONGEST_TYPE = 255;

    private BinaryBody() {
    }

    /** Returns what is wrong with a payload that is valid JSON, or null. */
    static String fault(String payload) {
        if (!START.matcher(payload).lookingAt()) return null;
        Map<?, ?> members = (Map<?, ?>) JsonParser.parse(payload);
        if (members.size() != 2 || !members.containsKey(TYPE) || !members.containsKey(BYTES)) return null;
        if (!(members.get(TYPE) instanceof String type && isContentType(type))) {
            return TYPE + " must be a media type such as application/x-protobuf";
        }
        return members.get(BYTES) instanceof String text && isBase64(text) ? null : BYTES + " is not base64";
    }

    private static boolean isContentType(String type) {
        return type.length() <= LONGEST_TYPE && MEDIA_TYPE.matcher(type).matches()
                && !type.toLowerCase(Locale.ROOT).startsWith("application/cloudevents");
    }

    private static boolean isBase64(String text) {
        String line = text.replace("\r", "").replace("\n", "");
        return BASE64.matcher(line).matches() && line.replace("=", "").length() % 4 != 1;
    }
}
