// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertThrows;
import static org.junit.Assert.assertTrue;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.configuration.Configuration;
import org.junit.Test;

public class SettingsTest {
    @Test
    public void aBadOptionNamesItself() {
        String[][] cases = {
            {"stream", "orders"},
            {"stream", "shop/a b"},
            {"controller", "http://host:1"},
            {"user", "alone"},
            {"password", "alone"},
            {"tls-cert", "alone.pem"},
            {"tls-server-name", "a b"},
            {"scan.start", "yesterday"},
            {"scan.start", "2026-12-18T10:00"},
            {"scan.start", "shop/other:0.0@0"},
            {"scan.end", "shop/orders:0.0"},
            {"scan.end", ""},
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

    private static Settings settings(String key, String value) {
        Map<String, String> options = new HashMap<>(Map.of("stream", "shop/orders"));
        options.put(key, value);
        return Settings.ofStream(Configuration.fromMap(options));
    }
}
