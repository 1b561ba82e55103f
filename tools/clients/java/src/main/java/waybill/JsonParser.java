package waybill;

import java.math.BigInteger;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;

/** Reads one text by the grammar of RFC 8259, into values that are equal exactly if the JSON is the same. */
final class JsonParser {
    static final int MAX_DEPTH = 100;
    static final String TOO_DEEP = "deeper than " + MAX_DEPTH + " levels";

    private static final String ESCAPE_LETTERS = "\"\\/bfnrt";
    private static final String ESCAPED_CHARACTERS = "\"\\/\b\f\n\r\t";

    private final String text;
    private int at;

    private JsonParser(String text) {
        this.text = text;
    }

    static Object parse(String text) {
        if (text.startsWith("\uFEFF")) {
            throw new JsonFault("not valid JSON: it starts with a byte-order mark; remove it");
        }
        JsonParser parser = new JsonParser(text);
        Object value = parser.value(0);
        parser.blanks();
        if (parser.at < text.length()) throw parser.fault("there is more text after the value");
        return value;
    }

    private Object value(int depth) {
        blanks();
        char first = next();
        if (first == '[' || first == '{') {
            if (depth == MAX_DEPTH) throw fault(TOO_DEEP);
            at++;
            return first == '[' ? array(depth + 1) : object(depth + 1);
        }
        if (skip('"')) return string();
        if (first == '-' || first >= '0' && first <= '9') return number();
        if (skip("true")) return true;
        if (skip("false")) return false;
        if (skip("null")) return null;
        throw fault("a value is expected" + (first == 'N' || first == 'I' ? "; NaN and Infinity are not JSON" : ""));
    }

    private List<Object> array(int depth) {
        List<Object> elements = new ArrayList<>();
        while (hasMore(']', elements.isEmpty())) elements.add(value(depth));
        return elements;
    }

    private Map<String, Object> object(int depth) {
        Map<String, Object> members = new HashMap<>();
        while (hasMore('}', members.isEmpty())) {
            if (!skip('"')) throw fault("a key in double quotes is expected");
            String key = string();
            blanks();
            if (!skip(':')) throw fault("a colon is expected");
            members.put(key, value(depth));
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
        while (next() != '"') {
            if (next() < ' ') throw fault("a control character that is not escaped");
            if (next() == '\\') {
                if (unescaped == null) unescaped = new StringBuilder();
                unescaped.append(text, from, at++).append(escape());
                from = at;
            } else if (!Character.isSurrogate(next())) {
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

    private Numeral number() {
        int from = at;
        skip('-');
        if (!skip('0')) digits();
        if (skip('.')) digits();
        if (skip('e') || skip('E')) {
            if (!skip('+')) skip('-');
            digits();
        }
        return new Numeral(text.substring(from, at));
    }

    private void digits() {
        int from = at;
        while (next() >= '0' && next() <= '9') at++;
        if (at == from) throw fault("a digit is expected");
    }

    private void blanks() {
        while (next() == ' ' || next() == '\n' || next() == '\r' || next() == '\t') at++;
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
            if (isExact() && other.isExact()) return new BigInteger(literal).equals(new BigInteger(other.literal));
            double mine = Double.parseDouble(literal);
            return Double.isFinite(mine) && mine == Double.parseDouble(other.literal);
        }

        @Override
        public int hashCode() {
            return Double.hashCode(Math.abs(Double.parseDouble(literal)));
        }

        private boolean isExact() {
            return literal.matches("-?\\d{1,20}")
                    && new BigInteger(literal).bitLength() <= (literal.startsWith("-") ? Long.SIZE - 1 : Long.SIZE);
        }
    }
}
