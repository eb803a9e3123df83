package levada.runtime;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.net.Socket;
import java.util.HashMap;
import java.util.Map;

/** A connection to the function host, whose responses always have a Content-Length. */
final class RuntimeApi {
    static final class Response {
        private final Map<String, String> headers = new HashMap<>();
        byte[] body;

        String header(String name) {
            return headers.get("lambda-runtime-" + name);
        }
    }

    private final DataInputStream input;
    private final OutputStream output;

    RuntimeApi() throws IOException {
        String[] address = System.getenv("AWS_LAMBDA_RUNTIME_API").split(":");
        Socket socket = new Socket(address[0], Integer.parseInt(address[1]));
        socket.setTcpNoDelay(true);
        input = new DataInputStream(new BufferedInputStream(socket.getInputStream()));
        output = new BufferedOutputStream(socket.getOutputStream());
    }

    Response request(String method, String path, byte[] body) throws IOException {
        String head = method + " /2018-06-01/runtime/" + path + " HTTP/1.1\r\nhost: localhost\r\ncontent-length: " + body.length;
        output.write((head + "\r\n\r\n").getBytes(UTF_8));
        output.write(body);
        output.flush();

        Response response = new Response();
        readLine(); // The status line.
        for (String line = readLine(); !line.isEmpty(); line = readLine()) {
            String[] header = line.split(":", 2);
            response.headers.put(header[0], header[1].trim());
        }
        response.body = new byte[Integer.parseInt(response.headers.get("content-length"))];
        input.readFully(response.body);
        return response;
    }

    private String readLine() throws IOException {
        ByteArrayOutputStream line = new ByteArrayOutputStream();
        for (byte next = input.readByte(); next != '\n'; next = input.readByte()) {
            line.write(next);
        }
        return line.toString("UTF-8").trim();
    }
}
