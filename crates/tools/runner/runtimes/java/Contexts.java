package levada.runtime;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.util.Map;

/** Implements the interfaces of aws-lambda-java-core as proxies, which work with any version that a function includes. */
final class Contexts {
    static Object create(Class<?> type, RuntimeApi.Response invocation) {
        return proxy(type, (self, method, arguments) -> {
            switch (method.getName()) {
                case "getAwsRequestId": return invocation.header("aws-request-id");
                case "getInvokedFunctionArn": return invocation.header("invoked-function-arn");
                case "getFunctionName": return System.getenv("AWS_LAMBDA_FUNCTION_NAME");
                case "getFunctionVersion": return System.getenv("AWS_LAMBDA_FUNCTION_VERSION");
                case "getLogGroupName": return System.getenv("AWS_LAMBDA_LOG_GROUP_NAME");
                case "getLogStreamName": return System.getenv("AWS_LAMBDA_LOG_STREAM_NAME");
                case "getMemoryLimitInMB": return Integer.valueOf(System.getenv("AWS_LAMBDA_FUNCTION_MEMORY_SIZE"));
                case "getLogger": return logger(method.getReturnType());
                case "getRemainingTimeInMillis":
                    return (int) Math.max(Long.parseLong(invocation.header("deadline-ms")) - System.currentTimeMillis(), 0);
                case "getClientContext":
                    String json = invocation.header("client-context");
                    return json == null ? null : view(method.getReturnType(), JsonReader.parse(json));
                default: return null;
            }
        });
    }

    /** Writes one log event. The host joins lines that end in a carriage return. */
    static void log(String text) {
        System.out.println(text.replace('\n', '\r'));
    }

    private static Object logger(Class<?> type) {
        return proxy(type, (self, method, arguments) -> {
            Object message = arguments[0];
            log(message instanceof byte[] ? new String((byte[]) message, UTF_8) : String.valueOf(message));
            return null;
        });
    }

    /** Implements an interface's getters with the members of a JSON object. */
    private static Object view(Class<?> type, Object json) {
        if (type == Map.class || !(json instanceof Map)) {
            return json;
        }
        return proxy(type, (self, method, arguments) -> {
            String wanted = method.getName().equals("getEnvironment") ? "env" : Binder.normalize(method.getName().substring(3));
            for (Map.Entry<?, ?> member : ((Map<?, ?>) json).entrySet()) {
                if (Binder.normalize((String) member.getKey()).equals(wanted)) {
                    return view(method.getReturnType(), member.getValue());
                }
            }
            return null;
        });
    }

    private static Object proxy(Class<?> type, InvocationHandler handler) {
        return Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, (self, method, arguments) -> {
            switch (method.getName()) {
                case "equals": return self == arguments[0];
                case "hashCode": return System.identityHashCode(self);
                case "toString": return type.getSimpleName();
                default: return handler.invoke(self, method, arguments);
            }
        });
    }
}
