package levada.runtime;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStream;
import java.io.OutputStream;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.Arrays;
import java.util.Comparator;

/** The method that a handler setting specifies: CLASS::METHOD, or CLASS for handleRequest. */
final class Handler {
    private final Method method;
    private final Object instance;
    private final Binder binder;

    Handler(String name) throws ReflectiveOperationException {
        String[] parts = name.split("::", 2);
        String methodName = parts.length == 2 ? parts[1] : "handleRequest";
        Class<?> type = Class.forName(parts[0]);
        // As on AWS, the overload with the most parameters wins, and then the one that accepts a context.
        method = Arrays.stream(type.getMethods())
                .filter(candidate -> candidate.getName().equals(methodName))
                .max(Comparator.comparing((Method candidate) -> !candidate.isBridge())
                        .thenComparing(Method::getParameterCount)
                        .thenComparing(candidate -> Arrays.stream(candidate.getParameterTypes()).anyMatch(Handler::isContext)))
                .orElseThrow(() -> new NoSuchMethodException("No public method named " + methodName + " found on " + type));
        method.setAccessible(true);
        instance = Modifier.isStatic(method.getModifiers()) ? null : type.getConstructor().newInstance();
        binder = new Binder(type);
    }

    private static boolean isContext(Class<?> type) {
        return type.getName().equals("com.amazonaws.services.lambda.runtime.Context");
    }

    byte[] invoke(RuntimeApi.Response invocation) throws ReflectiveOperationException {
        Class<?>[] types = method.getParameterTypes();
        Object[] arguments = new Object[types.length];
        ByteArrayOutputStream output = null;
        for (int i = 0; i < types.length; i++) {
            if (isContext(types[i])) {
                arguments[i] = Contexts.create(types[i], invocation);
            } else if (types[i] == InputStream.class) {
                arguments[i] = new ByteArrayInputStream(invocation.body);
            } else if (types[i] == OutputStream.class) {
                arguments[i] = output = new ByteArrayOutputStream();
            } else {
                Object event = JsonReader.parse(new String(invocation.body, UTF_8));
                arguments[i] = binder.bind(event, method.getGenericParameterTypes()[i]);
            }
        }
        Object result = method.invoke(instance, arguments);
        return output == null ? JsonWriter.encode(result) : output.toByteArray();
    }
}
