// Runs a single-node OpenSearch from its libraries. Each argument is a `name=value` setting.

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.opensearch.common.settings.Settings;
import org.opensearch.node.InternalSettingsPreparer;
import org.opensearch.node.Node;
import org.opensearch.transport.Netty4Plugin;

public class Search extends Node {
    Search(Settings settings) {
        super(InternalSettingsPreparer.prepareEnvironment(settings, Map.of(), Path.of("config"), () -> "first"),
            List.of(Netty4Plugin.class), false);
    }

    public static void main(String[] arguments) throws Exception {
        var settings = Settings.builder();
        for (var argument : arguments) {
            settings.put(argument.split("=")[0], argument.split("=")[1]);
        }
        new Search(settings.build()).start();
        Thread.currentThread().join();
    }
}
