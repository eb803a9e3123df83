package levada.runtime;

import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.lang.reflect.InvocationTargetException;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.Map;

/** The Lambda runtime client for Java 8 and later. It has no dependencies, so it cannot conflict with a function's libraries. */
public final class Main {
    public static void main(String[] arguments) throws Exception {
        RuntimeApi api = new RuntimeApi();
        Handler handler;
        try {
            handler = new Handler(System.getenv("_HANDLER"));
        } catch (Throwable error) {
            api.request("POST", "init/error", report(error));
            System.exit(1);
            return;
        }
        try {
            while (true) {
                serve(api, handler);
            }
        } catch (IOException hostExited) {
            System.exit(1);
        }
    }

    private static void serve(RuntimeApi api, Handler handler) throws IOException, ReflectiveOperationException {
        RuntimeApi.Response invocation = api.request("GET", "invocation/next", new byte[0]);
        String trace = invocation.header("trace-id");
        System.setProperty("com.amazonaws.xray.traceHeader", trace == null ? "" : trace);
        String outcome = "/response";
        byte[] payload;
        try {
            payload = handler.invoke(invocation);
        } catch (Throwable error) {
            outcome = "/error";
            payload = report(error);
        }
        System.out.flush();
        api.request("POST", "invocation/" + invocation.header("aws-request-id") + outcome, payload);
    }

    /** Logs an error and returns its payload. */
    private static byte[] report(Throwable thrown) throws ReflectiveOperationException {
        boolean isWrapper = thrown instanceof InvocationTargetException || thrown instanceof ExceptionInInitializerError;
        Throwable error = isWrapper && thrown.getCause() != null ? thrown.getCause() : thrown;
        StringWriter trace = new StringWriter();
        error.printStackTrace(new PrintWriter(trace));
        Contexts.log(trace.toString());

        Map<String, Object> payload = new LinkedHashMap<>();
        payload.put("errorMessage", error.getMessage() == null ? error.toString() : error.getMessage());
        payload.put("errorType", error.getClass().getName());
        payload.put("stackTrace", Arrays.stream(error.getStackTrace()).map(Object::toString).toArray());
        return JsonWriter.encode(payload);
    }
}
