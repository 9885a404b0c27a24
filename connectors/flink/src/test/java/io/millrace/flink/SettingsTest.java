// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertThrows;
import static org.junit.Assert.assertTrue;

import io.millrace.StreamConfig;
import java.lang.reflect.Proxy;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.connector.source.SplitEnumeratorContext;
import org.apache.flink.configuration.Configuration;
import org.junit.Test;

public class SettingsTest {
    @Test
    public void takesTheNameOfATopic() {
        Settings settings = Settings.ofStream(Configuration.fromMap(Map.of("stream", "kafka/_web_orders")));
        assertEquals("kafka/.web.orders", settings.stream().toString());
    }

    @Test
    public void aBadOptionNamesItself() {
        String[][] cases = {
            {"stream", "orders"},
            {"stream", "shop/a b"},
            {"controller", "http://host:1"},
            {"user", "alone"},
            {"password", "alone"},
            {"password-file", "alone"},
            {"timeout", "2 h"},
            {"retry-timeout", "soon"},
            {"sink.memory", "1 kb"},
            {"scan.memory", "2 gb"},
            {"scan.checkpoints", "often"},
            {"tls-cert", "alone.pem"},
            {"tls-server-name", "a b"},
            {"scan.start", "yesterday"},
            {"scan.start", "2026-12-18T10:00"},
            {"scan.start", "shop/other:0.0@0"},
            {"scan.end", "shop/orders:0.0"},
            {"scan.end", ""},
            {"scan.start", "bookmark:"},
            {"scan.start", "bookmark:a/b/c"},
            {"scan.bookmark", "a b"},
            {"sink.transaction-lease", "1 s"},
            {"sink.transaction-lease", "long"}
        };
        for (String[] bad : cases) {
            String message = assertThrows(IllegalArgumentException.class, () -> settings(bad[0], bad[1]))
                    .getMessage();
            assertTrue(message, message.contains("'" + bad[0] + "'"));
        }
    }

    @Test
    public void anEndBoundsTheSource() {
        for (String end : List.of("latest", "2026-12-18T10:00Z", "2026-12-18 10:00:30+01:00", "shop/orders:0.0@8\n")) {
            assertTrue(settings("scan.end", end).isBounded());
            assertFalse(settings("scan.start", end).isBounded());
        }
    }

    @Test
    public void anUnknownWrapperNeedsTheCheckpointMode() {
        var wrapper = (SplitEnumeratorContext<?>) Proxy.newProxyInstance(
                getClass().getClassLoader(),
                new Class<?>[] {SplitEnumeratorContext.class},
                (self, method, with) -> null);
        String message = assertThrows(
                        IllegalArgumentException.class,
                        () -> Checkpointing.of(wrapper, settings("scan.start", "latest")))
                .getMessage();
        assertTrue(message, message.contains("Set 'scan.checkpoints'"));
        assertEquals(
                MillraceOptions.Checkpoints.NONE,
                Checkpointing.of(wrapper, settings("scan.checkpoints", "none")).mode());
    }

    @Test
    public void aPolicyNeedsAnAmountWithAClearUnit() {
        StreamConfig one = StreamConfig.of(1);
        assertEquals(
                one.with(StreamConfig.Scaling.byEvents(1000)).with(StreamConfig.Retention.byAge(Duration.ofDays(365))),
                StreamPolicies.of(1, Map.of("stream.target-rate", "1000 events/s", "stream.retention", "365d")));
        assertEquals(
                one.with(StreamConfig.Scaling.byKibibytes(5120)).with(StreamConfig.Retention.bySize(10L << 30)),
                StreamPolicies.of(1, Map.of("stream.target-rate", "5MiB/s", "stream.retention", "10 GiB")));
        for (String key : StreamPolicies.KEYS) {
            for (String bad : List.of("", "7", "10M", "0d", "-1d", "0 events/s", "5/s", "9999999 TiB/s", "for ever")) {
                String message = assertThrows(
                                IllegalArgumentException.class, () -> StreamPolicies.of(1, Map.of(key, bad)))
                        .getMessage();
                assertTrue(message, message.contains("'" + key + "'"));
            }
        }
    }

    private static Settings settings(String key, String value) {
        Map<String, String> options = new HashMap<>(Map.of("stream", "shop/orders"));
        options.put(key, value);
        return Settings.ofStream(Configuration.fromMap(options));
    }
}
