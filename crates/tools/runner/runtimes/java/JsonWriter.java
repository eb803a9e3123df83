package levada.runtime;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.reflect.Array;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collection;
import java.util.Date;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;

/** Serializes a handler's result. An object's properties are its getters, public fields and record components. */
final class JsonWriter {
    private final StringBuilder json = new StringBuilder();

    static byte[] encode(Object value) throws ReflectiveOperationException {
        JsonWriter writer = new JsonWriter();
        writer.write(value);
        return writer.json.toString().getBytes(UTF_8);
    }

    private void write(Object value) throws ReflectiveOperationException {
        String separator = "";
        if (value == null || value instanceof Boolean || (value instanceof Number && Double.isFinite(((Number) value).doubleValue()))) {
            json.append(value);
        } else if (value instanceof String) {
            quote((String) value);
        } else if (value instanceof Map) {
            json.append('{');
            for (Map.Entry<?, ?> member : ((Map<?, ?>) value).entrySet()) {
                json.append(separator);
                quote(String.valueOf(member.getKey()));
                json.append(':');
                write(member.getValue());
                separator = ",";
            }
            json.append('}');
        } else if (value instanceof Collection) {
            json.append('[');
            for (Object item : (Collection<?>) value) {
                json.append(separator);
                write(item);
                separator = ",";
            }
            json.append(']');
        } else {
            write(simplify(value));
        }
    }

    private void quote(String text) {
        json.append('"');
        for (char next : text.toCharArray()) {
            if (next < ' ') {
                json.append(String.format("\\u%04x", (int) next));
            } else {
                json.append(next == '"' || next == '\\' ? "\\" : "").append(next);
            }
        }
        json.append('"');
    }

    /** Converts a value to one that is closer to a JSON type. */
    private static Object simplify(Object value) throws ReflectiveOperationException {
        if (value instanceof byte[]) return Base64.getEncoder().encodeToString((byte[]) value);
        if (value instanceof ByteBuffer) return UTF_8.decode(Base64.getEncoder().encode(((ByteBuffer) value).duplicate()));
        if (value instanceof Enum) return ((Enum<?>) value).name();
        if (value instanceof Date) return ((Date) value).getTime();
        if (value instanceof Optional) return ((Optional<?>) value).orElse(null);
        if (value.getClass().isArray()) {
            List<Object> items = new ArrayList<>();
            for (int i = 0; i < Array.getLength(value); i++) {
                items.add(Array.get(value, i));
            }
            return items;
        }
        return Binder.isValueType(value.getClass()) ? value.toString() : properties(value);
    }

    private static Map<String, Object> properties(Object object) throws ReflectiveOperationException {
        Class<?> type = object.getClass();
        Map<String, Object> properties = new LinkedHashMap<>();
        for (Field field : Binder.fields(type)) {
            if (Modifier.isPublic(field.getModifiers()) || Binder.isRecord(type)) {
                properties.put(field.getName(), field.get(object));
            }
        }
        for (Method method : type.getMethods()) {
            String name = method.getName();
            int prefix = name.startsWith("get") ? 3 : name.startsWith("is") && method.getReturnType() == boolean.class ? 2 : 0;
            boolean isGetter = prefix > 0 && name.length() > prefix && method.getParameterCount() == 0
                    && !Modifier.isStatic(method.getModifiers()) && method.getDeclaringClass() != Object.class;
            if (isGetter && !properties.containsKey(name)) {
                method.setAccessible(true);
                properties.put(decapitalize(name.substring(prefix)), method.invoke(object));
            }
        }
        properties.values().removeIf(Objects::isNull);
        return properties;
    }

    private static String decapitalize(String name) {
        char[] letters = name.toCharArray();
        for (int i = 0; i < letters.length && Character.isUpperCase(letters[i]); i++) {
            letters[i] = Character.toLowerCase(letters[i]);
        }
        return new String(letters);
    }
}
