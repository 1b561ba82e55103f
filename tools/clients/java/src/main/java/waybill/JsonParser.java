package waybill;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.regex.Pattern;

/** Reads one text by the grammar of RFC 8259, into values that are equal exactly if the JSON is the same. */
final class JsonParser {
    static final int MAX_DEPTH = 100;

    private static final String ESCAPE_LETTERS = "\"\\/bfnrt";
    private static final String ESCAPED_CHARACTERS = "\"\\/\b\f\n\r\t";
    private static final Pattern INTEGER = Pattern.compile("-?\\d{1,20}");
    /** What other senders deliver may be deeper than what Waybill stores. */
    private static final int MAX_RECEIVED_DEPTH = 256;

    private final String text;
    private final int maxDepth;
    private final Function<String, Object> numbers;
    private int at;

    private JsonParser(String text, int maxDepth, Function<String, Object> numbers) {
        if (text.startsWith("\uFEFF")) {
            throw new JsonFault("not valid JSON: it starts with a byte-order mark; remove it");
        }
        this.text = text;
        this.maxDepth = maxDepth;
        this.numbers = numbers;
    }

    static Object parse(String text) {
        JsonParser parser = new JsonParser(text, MAX_DEPTH, Numeral::new);
        return parser.end(parser.value(0));
    }

    /** Returns the values of a received text, with each number as a Long or else a BigDecimal. */
    static Object values(String text) {
        JsonParser parser = new JsonParser(text, MAX_RECEIVED_DEPTH, JsonParser::exactNumber);
        return parser.end(parser.value(0));
    }

    /** Tells whether a received text is JSON. */
    static boolean isValid(String text) {
        try {
            JsonParser parser = new JsonParser(text, MAX_RECEIVED_DEPTH, Numeral::new);
            parser.end(parser.value(0));
            return true;
        } catch (JsonFault fault) {
            return false;
        }
    }

    /** Returns the text of each member of a received object, as it stands there. */
    static Map<String, String> members(String text) {
        JsonParser parser = inside('{', text);
        return parser.end(parser.object(parser::valueText));
    }

    /** Returns the text of each element of a received array, as it stands there. */
    static List<String> elements(String text) {
        JsonParser parser = inside('[', text);
        return parser.end(parser.array(parser::valueText));
    }

    private static JsonParser inside(char opener, String text) {
        JsonParser parser = new JsonParser(text, MAX_RECEIVED_DEPTH, Numeral::new);
        parser.blanks();
        if (!parser.skip(opener)) throw parser.fault(opener + " is expected");
        return parser;
    }

    private static Object exactNumber(String literal) {
        // A handler's event has three small integers, and the way through BigDecimal is slow.
        if (literal.length() < 19 && literal.indexOf('.') < 0 && literal.indexOf('e') < 0 && literal.indexOf('E') < 0) {
            return Long.valueOf(literal);
        }
        try {
            BigDecimal number = new BigDecimal(literal);
            if (number.scale() != 0 || number.unscaledValue().bitLength() >= Long.SIZE) return number;
            return number.longValue();
        } catch (NumberFormatException tooLarge) {
            throw new JsonFault("not valid JSON for Java: an exponent is too large");
        }
    }

    private <T> T end(T value) {
        blanks();
        if (at < text.length()) throw fault("there is more text after the value");
        return value;
    }

    private String valueText() {
        blanks();
        int from = at;
        value(1);
        return text.substring(from, at);
    }

    private Object value(int depth) {
        blanks();
        char first = next();
        if (first == '[' || first == '{') {
            if (depth == maxDepth) throw fault(deeperThan(maxDepth));
            at++;
            return first == '[' ? array(() -> value(depth + 1)) : object(() -> value(depth + 1));
        }
        if (skip('"')) return string();
        if (first == '-' || first >= '0' && first <= '9') return number();
        if (skip("true")) return true;
        if (skip("false")) return false;
        if (skip("null")) return null;
        throw fault("a value is expected" + (first == 'N' || first == 'I' ? "; NaN and Infinity are not JSON" : ""));
    }

    static String deeperThan(int depth) {
        return "deeper than " + depth + " levels";
    }

    private <T> List<T> array(Supplier<T> element) {
        List<T> elements = new ArrayList<>();
        while (hasMore(']', elements.isEmpty())) elements.add(element.get());
        return elements;
    }

    private <T> Map<String, T> object(Supplier<T> member) {
        Map<String, T> members = new LinkedHashMap<>();
        while (hasMore('}', members.isEmpty())) {
            if (!skip('"')) throw fault("a key in double quotes is expected");
            String key = string();
            blanks();
            if (!skip(':')) throw fault("a colon is expected");
            members.put(key, member.get());
        }
        return members;
    }

    private boolean hasMore(char closer, boolean isFirst) {
        blanks();
        if (skip(closer)) return false;
        if (!isFirst && !skip(',')) throw fault("a comma or the closing bracket is expected");
        blanks();
        if (next() == closer) throw fault("a comma stands before the closing bracket; remove it");
        return true;
    }

    private String string() {
        StringBuilder unescaped = null;
        int from = at;
        for (char c = next(); c != '"'; c = next()) {
            if (c < ' ') throw fault("a control character that is not escaped");
            if (c == '\\') {
                if (unescaped == null) unescaped = new StringBuilder();
                unescaped.append(text, from, at++).append(escape());
                from = at;
            } else if (!Character.isSurrogate(c)) {
                at++;
            } else if (Character.isSupplementaryCodePoint(text.codePointAt(at))) {
                at += 2;
            } else {
                throw fault("bytes that are not valid UTF-8");
            }
        }
        String rest = text.substring(from, at++);
        return unescaped == null ? rest : unescaped.append(rest).toString();
    }

    private char escape() {
        int letter = ESCAPE_LETTERS.indexOf(next());
        if (letter >= 0) {
            at++;
            return ESCAPED_CHARACTERS.charAt(letter);
        }
        String digits = next() == 'u' && at + 5 <= text.length() ? text.substring(at + 1, at + 5) : "?";
        if (!digits.chars().allMatch(HexFormat::isHexDigit)) throw fault("an escape that JSON does not have");
        at += 5;
        return (char) Integer.parseInt(digits, 16);
    }

    private Object number() {
        int from = at;
        skip('-');
        if (!skip('0')) digits();
        if (skip('.')) digits();
        if (skip('e') || skip('E')) {
            if (!skip('+')) skip('-');
            digits();
        }
        return numbers.apply(text.substring(from, at));
    }

    private void digits() {
        int from = at;
        while (next() >= '0' && next() <= '9') at++;
        if (at == from) throw fault("a digit is expected");
    }

    private void blanks() {
        for (char c = next(); c == ' ' || c == '\n' || c == '\r' || c == '\t'; c = next()) at++;
    }

    private char next() {
        return at < text.length() ? text.charAt(at) : '\0';
    }

    private boolean skip(char wanted) {
        boolean found = next() == wanted;
        if (found) at++;
        return found;
    }

    private boolean skip(String word) {
        boolean found = text.startsWith(word, at);
        if (found) at += word.length();
        return found;
    }

    private JsonFault fault(String expected) {
        String cause = expected;
        if (text.startsWith("//", at) || text.startsWith("/*", at) || text.startsWith("# ", at)) {
            cause = "a comment, which JSON does not have; remove it";
        } else if (next() == '\0') {
            cause = at == text.length() ? "it ends too early" : "a NUL byte";
        }
        return new JsonFault("not valid JSON at byte " + (Limits.bytes(text.substring(0, at)) + 1) + ": " + cause);
    }

    /** Two integers within 64 bits compare exactly and other numbers as doubles, as in the relay. */
    private record Numeral(String literal) {
        @Override
        public boolean equals(Object value) {
            if (!(value instanceof Numeral other)) return false;
            if (literal.equals(other.literal)) return true;
            if (isExact(literal) && isExact(other.literal)) {
                return new BigInteger(literal).equals(new BigInteger(other.literal));
            }
            double mine = Double.parseDouble(literal);
            return Double.isFinite(mine) && mine == Double.parseDouble(other.literal);
        }

        @Override
        public int hashCode() {
            return Double.hashCode(Math.abs(Double.parseDouble(literal)));
        }
    }

    /** Tells whether a number is an integer within 64 bits, signed or not. */
    static boolean isExact(String literal) {
        return INTEGER.matcher(literal).matches()
                && new BigInteger(literal).bitLength() <= (literal.startsWith("-") ? Long.SIZE - 1 : Long.SIZE);
    }
}
