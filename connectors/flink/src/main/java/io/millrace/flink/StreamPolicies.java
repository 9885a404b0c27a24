// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.StreamConfig;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;
import org.apache.flink.configuration.MemorySize;
import org.apache.flink.util.TimeUtils;

/** The options of CREATE TABLE that set the new stream's scaling and retention. */
final class StreamPolicies {
    private static final String TARGET_RATE = "stream.target-rate";
    private static final String RETENTION = "stream.retention";
    static final Set<String> KEYS = Set.of(TARGET_RATE, RETENTION);

    private StreamPolicies() {}

    static StreamConfig of(int segments, Map<String, String> options) {
        StreamConfig config = StreamConfig.of(segments);
        if (options.containsKey(TARGET_RATE)) {
            config = config.with(parse(options, TARGET_RATE, StreamPolicies::scaling, "1000 events/s or 5 MiB/s"));
        }
        if (options.containsKey(RETENTION)) {
            config = config.with(parse(options, RETENTION, StreamPolicies::retention, "7 d or 10 GiB"));
        }
        return config;
    }

    private static StreamConfig.Scaling scaling(String text) {
        require(text.endsWith("/s"));
        String amount = text.substring(0, text.length() - "/s".length());
        return amount.endsWith("events")
                ? StreamConfig.Scaling.byEvents(
                        Integer.parseInt(amount.substring(0, amount.length() - "events".length())))
                : StreamConfig.Scaling.byKibibytes(Math.toIntExact(bytes(amount) >> 10));
    }

    /** A bare number or a bare m could mean either, and a wrong guess would delete events. */
    private static StreamConfig.Retention retention(String text) {
        require(!text.matches("\\d+m?"));
        StreamConfig.Retention policy = text.endsWith("b")
                ? StreamConfig.Retention.bySize(bytes(text))
                : StreamConfig.Retention.byAge(TimeUtils.parseDuration(text));
        require(policy.least() > 0);
        return policy;
    }

    /** Flink's units are binary too. */
    private static long bytes(String text) {
        require(text.endsWith("b"));
        return MemorySize.parseBytes(text.replace("ib", "b"));
    }

    private static void require(boolean valid) {
        if (!valid) throw new IllegalArgumentException();
    }

    private static <T> T parse(Map<String, String> options, String key, Function<String, T> parser, String examples) {
        try {
            return parser.apply(options.get(key).replace(" ", "").toLowerCase(Locale.ROOT));
        } catch (RuntimeException refusal) {
            throw new IllegalArgumentException(
                    "invalid option '" + key + "': '" + options.get(key) + "' is not an amount such as " + examples);
        }
    }
}
