import java.util.List;
import java.util.concurrent.CountDownLatch;
import org.opensearch.Version;
import org.opensearch.common.settings.Settings;
import org.opensearch.env.Environment;
import org.opensearch.node.Node;
import org.opensearch.plugins.PluginInfo;
import org.opensearch.transport.Netty4ModulePlugin;

/** One node of OpenSearch on a port of the loopback, with its data in a directory. */
class OpenSearchNode extends Node {
    private static final PluginInfo NETTY =
            new PluginInfo("netty4", "HTTP transport", "1", Version.CURRENT, "25", Netty4ModulePlugin.class.getName(), List.of(), false);

    private OpenSearchNode(Settings settings, java.nio.file.Path home) {
        super(new Environment(settings, home.resolve("config")), List.of(NETTY), false);
    }

    public static void main(String[] arguments) throws Exception {
        var home = java.nio.file.Path.of(arguments[1]);
        var settings = Settings.builder()
                .put("path.home", home)
                .put("node.name", "test")
                .put("discovery.type", "single-node")
                .put("network.host", "127.0.0.1")
                .put("http.port", arguments[0])
                .put("transport.port", arguments[2])
                .put("http.type", "netty4")
                .put("transport.type", "netty4")
                .put("cluster.routing.allocation.disk.threshold_enabled", false)
                .build();
        new OpenSearchNode(settings, home).start();
        new CountDownLatch(1).await();
    }
}
