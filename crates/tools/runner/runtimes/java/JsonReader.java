package levada.runtime;

import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** Parses JSON that a node has validated into maps, lists, strings, BigDecimals and booleans. */
final class JsonReader {
    private final String text;
    private int position;

    private JsonReader(String text) {
        this.text = text;
    }

    static Object parse(String text) {
        return new JsonReader(text).value();
    }

    private Object value() {
        if (accept("{")) {
            Map<Object, Object> members = new LinkedHashMap<>();
            while (!accept("}")) {
                Object key = value();
                accept(":");
                members.put(key, value());
                accept(",");
            }
            return members;
        }
        if (accept("[")) {
            List<Object> items = new ArrayList<>();
            while (!accept("]")) {
                items.add(value());
                accept(",");
            }
            return items;
        }
        if (accept("\"")) return string();
        if (accept("true")) return true;
        if (accept("false")) return false;
        if (accept("null")) return null;
        int start = position;
        skip("+-.0123456789eE");
        return new BigDecimal(text.substring(start, position));
    }

    private String string() {
        StringBuilder result = new StringBuilder();
        for (char next = text.charAt(position++); next != '"'; next = text.charAt(position++)) {
            if (next != '\\') {
                result.append(next);
            } else if (text.charAt(position) == 'u') {
                result.append((char) Integer.parseInt(text.substring(position + 1, position + 5), 16));
                position += 5;
            } else {
                result.append("\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(text.charAt(position++))));
            }
        }
        return result.toString();
    }

    private boolean accept(String token) {
        skip(" \t\r\n");
        boolean matches = text.startsWith(token, position);
        position += matches ? token.length() : 0;
        return matches;
    }

    private void skip(String characters) {
        while (position < text.length() && characters.indexOf(text.charAt(position)) >= 0) {
            position++;
        }
    }
}
