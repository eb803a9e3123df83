package levada.runtime;

import java.lang.reflect.Array;
import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.lang.reflect.GenericArrayType;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.lang.reflect.TypeVariable;
import java.lang.reflect.WildcardType;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.Collection;
import java.util.Collections;
import java.util.Comparator;
import java.util.Date;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.LinkedList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.TreeSet;

/**
 * Converts parsed JSON to a handler's parameter type.
 *
 * <p>Names match regardless of case, hyphens and underscores. This covers the classes of aws-lambda-java-events, whose properties
 * differ from their JSON names only in these ways.
 */
final class Binder {
    private final Class<?> type;
    /** The type arguments of the class, by type variable. */
    private final Map<Type, Binder> arguments = new HashMap<>();
    private final Map<Type, Binder> resolved = new HashMap<>();
    private final Map<String, Field> fields = new LinkedHashMap<>();
    private final Map<String, Method> setters = new HashMap<>();

    Binder(Class<?> type) {
        this(type, Collections.emptyMap());
    }

    private Binder(Class<?> type, Map<Type, Binder> ownArguments) {
        this.type = type;
        arguments.putAll(ownArguments);
    }

    /** Converts a value to a type that is declared in this binder's class. */
    Object bind(Object json, Type declared) throws ReflectiveOperationException {
        // AWS's events have timestamps in seconds.
        if (declared == Date.class && json instanceof BigDecimal && type.getName().startsWith("com.amazonaws.")) {
            return new Date(((BigDecimal) json).movePointRight(3).longValue());
        }
        if (!resolved.containsKey(declared)) {
            resolved.put(declared, resolve(declared));
        }
        return resolved.get(declared).convert(json);
    }

    private Binder resolve(Type declared) {
        if (declared instanceof Class) return new Binder((Class<?>) declared);
        if (declared instanceof WildcardType) return resolve(((WildcardType) declared).getUpperBounds()[0]);
        if (declared instanceof TypeVariable) return argument((TypeVariable<?>) declared);
        if (declared instanceof GenericArrayType) {
            Class<?> item = resolve(((GenericArrayType) declared).getGenericComponentType()).type;
            return new Binder(Array.newInstance(item, 0).getClass());
        }
        ParameterizedType generic = (ParameterizedType) declared;
        Class<?> raw = (Class<?>) generic.getRawType();
        Map<Type, Binder> bound = new HashMap<>();
        for (int i = 0; i < raw.getTypeParameters().length; i++) {
            bound.put(raw.getTypeParameters()[i], resolve(generic.getActualTypeArguments()[i]));
        }
        return new Binder(raw, bound);
    }

    private Binder argument(TypeVariable<?> variable) {
        if (arguments.containsKey(variable)) return arguments.get(variable);
        List<Type> supertypes = new ArrayList<>(Arrays.asList(type.getGenericInterfaces()));
        supertypes.add(type.getGenericSuperclass());
        Object owner = variable.getGenericDeclaration();
        for (Type supertype : supertypes) {
            Type raw = supertype instanceof ParameterizedType ? ((ParameterizedType) supertype).getRawType() : supertype;
            if (raw != null && owner instanceof Class && ((Class<?>) owner).isAssignableFrom((Class<?>) raw)) {
                return resolve(supertype).argument(variable);
            }
        }
        return new Binder(Object.class);
    }

    private Object convert(Object json) throws ReflectiveOperationException {
        if (type == Optional.class) return Optional.ofNullable(bind(json, Optional.class.getTypeParameters()[0]));
        if (json == null || type == Void.class) return defaultValue(type);
        if (json instanceof List) return fromArray((List<?>) json);
        if (!(json instanceof Map)) return fromScalar(json);
        return type == Object.class || Map.class.isAssignableFrom(type) ? toMap((Map<?, ?>) json) : toObject((Map<?, ?>) json);
    }

    @SuppressWarnings("unchecked")
    private Object fromArray(List<?> items) throws ReflectiveOperationException {
        if (type.isArray()) {
            Object array = Array.newInstance(type.getComponentType(), items.size());
            for (int i = 0; i < items.size(); i++) {
                Array.set(array, i, bind(items.get(i), type.getComponentType()));
            }
            return array;
        }
        if (type != Object.class && !Iterable.class.isAssignableFrom(type)) throw mismatch("array");
        Collection<Object> result = (Collection<Object>) container(ArrayList.class, LinkedHashSet.class, TreeSet.class, LinkedList.class);
        for (Object item : items) {
            result.add(bind(item, Iterable.class.getTypeParameters()[0]));
        }
        return result;
    }

    @SuppressWarnings("unchecked")
    private Object toMap(Map<?, ?> members) throws ReflectiveOperationException {
        Map<Object, Object> result = (Map<Object, Object>) container(LinkedHashMap.class, TreeMap.class);
        Type[] parameters = Map.class.getTypeParameters();
        for (Map.Entry<?, ?> member : members.entrySet()) {
            result.put(bind(member.getKey(), parameters[0]), bind(member.getValue(), parameters[1]));
        }
        return result;
    }

    private Object container(Class<?>... implementations) throws ReflectiveOperationException {
        return Arrays.stream(implementations).filter(type::isAssignableFrom).findFirst().orElse(type).getConstructor().newInstance();
    }

    private Object toObject(Map<?, ?> members) throws ReflectiveOperationException {
        if (isValueType(type) || type.isArray() || Modifier.isAbstract(type.getModifiers())) throw mismatch("object");
        if (fields.isEmpty()) findProperties();
        Map<String, Object> values = new LinkedHashMap<>();
        members.forEach((name, value) -> values.put(normalize((String) name), value));
        if (isRecord(type)) {
            List<Object> components = new ArrayList<>();
            for (Map.Entry<String, Field> field : fields.entrySet()) {
                components.add(bind(values.get(field.getKey()), field.getValue().getGenericType()));
            }
            Class<?>[] types = fields.values().stream().map(Field::getType).toArray(Class<?>[]::new);
            return construct(type.getDeclaredConstructor(types), components.toArray());
        }

        // The classes of S3 events have neither default constructors nor setters.
        Constructor<?> shortest = Collections.min(Arrays.asList(type.getDeclaredConstructors()), Comparator.comparing(Constructor::getParameterCount));
        Object result = construct(shortest, Arrays.stream(shortest.getParameterTypes()).map(Binder::defaultValue).toArray());
        for (Map.Entry<String, Object> value : values.entrySet()) {
            Method setter = setters.get(value.getKey());
            Field field = fields.get(value.getKey());
            if (setter != null) {
                setter.invoke(result, bind(value.getValue(), setter.getGenericParameterTypes()[0]));
            } else if (field != null) {
                field.set(result, bind(value.getValue(), field.getGenericType()));
            }
        }
        return result;
    }

    private void findProperties() {
        fields(type).forEach(field -> fields.putIfAbsent(normalize(field.getName()), field));
        for (Method method : type.getMethods()) {
            if (method.getName().startsWith("set") && method.getParameterCount() == 1 && !Modifier.isStatic(method.getModifiers())) {
                String name = normalize(method.getName().substring(3));
                boolean matchesField = fields.containsKey(name) && fields.get(name).getType() == method.getParameterTypes()[0];
                if (matchesField || !setters.containsKey(name)) {
                    method.setAccessible(true);
                    setters.put(name, method);
                }
            }
        }
    }

    private Object fromScalar(Object json) throws ReflectiveOperationException {
        String text = json.toString();
        boolean isNumber = json instanceof BigDecimal;
        if (isNumber && type.isAssignableFrom(Number.class)) return untypedNumber((BigDecimal) json);
        if (type.isInstance(json)) return json;
        if (type == String.class) return text;
        if (type == int.class || type == Integer.class) return new BigDecimal(text).intValueExact();
        if (type == long.class || type == Long.class) return new BigDecimal(text).longValueExact();
        if (type == char.class || type == Character.class) return text.charAt(0);
        if (type == byte[].class) return Base64.getDecoder().decode(text);
        if (type == ByteBuffer.class) return ByteBuffer.wrap(Base64.getDecoder().decode(text));
        if (type == Date.class) return isNumber ? new Date(Long.parseLong(text)) : Date.from(OffsetDateTime.parse(text).toInstant());
        if (type == Instant.class && isNumber) return Instant.ofEpochMilli(((BigDecimal) json).movePointRight(3).longValue());

        // Covers the other primitives, enums, UUID, java.time and Joda-Time.
        Class<?> boxed = type.isPrimitive() ? defaultValue(type).getClass() : type;
        for (Method factory : boxed.getMethods()) {
            if (Arrays.asList("valueOf", "parse", "fromString").contains(factory.getName()) && Modifier.isStatic(factory.getModifiers())
                    && factory.getParameterCount() == 1 && factory.getParameterTypes()[0].isInstance(text)) {
                factory.setAccessible(true);
                return factory.invoke(null, text);
            }
        }
        try {
            return type.getConstructor(String.class).newInstance(text);
        } catch (NoSuchMethodException missing) {
            throw mismatch("scalar");
        }
    }

    private static Object untypedNumber(BigDecimal number) {
        if (number.scale() != 0) return number.doubleValue();
        BigInteger integer = number.toBigInteger();
        if (integer.bitLength() < Integer.SIZE) return integer.intValue();
        if (integer.bitLength() < Long.SIZE) return integer.longValue();
        return integer;
    }

    private RuntimeException mismatch(String kind) {
        return new RuntimeException("An error occurred during JSON parsing: cannot convert a JSON " + kind + " to " + type.getTypeName());
    }

    private static Object construct(Constructor<?> constructor, Object[] values) throws ReflectiveOperationException {
        constructor.setAccessible(true);
        return constructor.newInstance(values);
    }

    private static Object defaultValue(Class<?> type) {
        return Array.get(Array.newInstance(type, 1), 0);
    }

    static String normalize(String name) {
        return name.replace("-", "").replace("_", "").toLowerCase(Locale.ROOT);
    }

    /** Whether a class is a library's, and is not represented by its properties. */
    static boolean isValueType(Class<?> type) {
        return type.getName().startsWith("java.") || type.getName().startsWith("org.joda.");
    }

    static boolean isRecord(Class<?> type) {
        return type.getSuperclass() != null && type.getSuperclass().getName().equals("java.lang.Record");
    }

    /** The instance fields of a class, including inherited ones. */
    static List<Field> fields(Class<?> type) {
        List<Field> fields = new ArrayList<>();
        for (Class<?> owner = type; !isValueType(owner); owner = owner.getSuperclass()) {
            for (Field field : owner.getDeclaredFields()) {
                if ((field.getModifiers() & (Modifier.STATIC | Modifier.TRANSIENT)) == 0 && !field.isSynthetic()) {
                    field.setAccessible(true);
                    fields.add(field);
                }
            }
        }
        return fields;
    }
}
