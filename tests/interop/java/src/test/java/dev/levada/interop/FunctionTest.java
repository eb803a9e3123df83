package dev.levada.interop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

/** A function by AWS's runtime interface client for Java, unmodified, run by `levada functions run`. */
class FunctionTest {
    private static final String CLIENT = "com.amazonaws.services.lambda.runtime.api.client.AWSLambda";
    private static final String ENDPOINT = System.getenv("LEVADA_OPEN_ENDPOINT");

    private final HttpClient http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

    private HttpResponse<String> send(HttpRequest.Builder request) throws IOException, InterruptedException {
        return http.send(request.build(), BodyHandlers.ofString());
    }

    private HttpResponse<String> invoke(String function, String event) throws IOException, InterruptedException {
        URI uri = URI.create(ENDPOINT + "/2015-03-31/functions/" + function + "/invocations");
        return send(HttpRequest.newBuilder(uri).header("X-Amz-Log-Type", "Tail").POST(BodyPublishers.ofString(event)));
    }

    @Test
    void aFunctionOfTheRuntimeInterfaceClient() throws Exception {
        String levada = System.getenv("LEVADA_BIN");
        assumeTrue(levada != null, "LEVADA_BIN names no program to run functions by");
        String name = "java-" + UUID.randomUUID();
        String classes = System.getProperty("surefire.test.class.path", System.getProperty("java.class.path"));
        Process running = new ProcessBuilder(
                        levada, "functions", "run", name, "--endpoint", ENDPOINT, "--concurrency", "1", "--timeout", "60",
                        "--memory", "512", "--", "java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", classes, CLIENT,
                        GreetingFunction.class.getName())
                .inheritIO()
                .start();
        try {
            URI known = URI.create(ENDPOINT + "/2015-03-31/functions/" + name);
            while (send(HttpRequest.newBuilder(known)).statusCode() != 200) {
                assertTrue(running.isAlive());
                Thread.sleep(20);
            }
            HttpResponse<String> answer = invoke(name, "{\"name\":\"Ana\"}");
            assertTrue(answer.body().contains("\"greeting\":\"good day, Ana\""), answer.body());
            assertTrue(answer.headers().firstValue("X-Amz-Function-Error").isEmpty());
            byte[] tail = Base64.getDecoder().decode(answer.headers().firstValue("X-Amz-Log-Result").orElseThrow());
            String log = new String(tail, StandardCharsets.UTF_8);
            assertTrue(log.contains("\nasked by Ana\n") && log.contains("\nREPORT RequestId: "), log);
            answer = invoke(name, "{}");
            assertEquals("Unhandled", answer.headers().firstValue("X-Amz-Function-Error").orElse(""));
            assertTrue(answer.body().contains("who is there?"), answer.body());
        } finally {
            running.destroy();
            assertTrue(running.waitFor(30, TimeUnit.SECONDS));
        }
        assertEquals(0, running.exitValue());
    }
}
