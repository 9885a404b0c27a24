// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import java.time.Duration;
import java.util.List;
import java.util.Locale;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.ConfigOptions;
import org.apache.flink.configuration.MemorySize;

/** The connector's options. Tables take them by their keys, and the builders through {@code set}. */
public final class MillraceOptions {
    /** The guarantees of a sink. */
    public enum Delivery {
        /** Events are visible at once. A restart writes some of them again. */
        AT_LEAST_ONCE,
        /** Events are visible after the next checkpoint. */
        EXACTLY_ONCE;

        @Override
        public String toString() {
            return word(this);
        }
    }

    /** The reactions to a checkpoint's transaction that cannot be committed. */
    public enum LostTransaction {
        /** The job fails. */
        FAIL,
        /** The job goes on if the server has forgotten the transaction, and fails if it was aborted. */
        SKIP_UNKNOWN,
        /** The job logs an error, and goes on. */
        SKIP;

        @Override
        public String toString() {
            return word(this);
        }
    }

    /** The ways in which a job can take checkpoints. */
    public enum Checkpoints {
        ALIGNED,
        UNALIGNED,
        /** A streaming job without periodic checkpoints. */
        NONE,
        /** A job in batch mode. */
        BATCH;

        @Override
        public String toString() {
            return word(this);
        }
    }

    public static final ConfigOption<String> STREAM = text("stream", "SCOPE/STREAM");
    public static final ConfigOption<String> CONTROLLER =
            text("controller", "HOST:PORT,HOST:PORT, with tls:// in front for TLS; 127.0.0.1:9090 by default");
    public static final ConfigOption<String> PROFILE = text("profile", "A profile of the command line");
    public static final ConfigOption<String> TLS_CA = text("tls-ca", "The certificate authorities, as a PEM file");
    public static final ConfigOption<String> TLS_CERT = text("tls-cert", "A client certificate, as a PEM file");
    public static final ConfigOption<String> TLS_KEY = text("tls-key", "The key of the client certificate");
    public static final ConfigOption<String> TLS_SERVER_NAME =
            text("tls-server-name", "The name in every server's certificate");
    public static final ConfigOption<String> USER = text("user", "The user's name");
    public static final ConfigOption<String> PASSWORD = text("password", "The user's password");
    public static final ConfigOption<String> PASSWORD_FILE = text("password-file", "A file with the user's password");
    public static final ConfigOption<String> TOKEN_FILE = text("token-file", "A file with a bearer token");
    public static final ConfigOption<Duration> TIMEOUT = ConfigOptions.key("timeout")
            .durationType()
            .noDefaultValue()
            .withDescription("How long a call or a first connection may take; the profile's, or 10 s");
    public static final ConfigOption<Duration> RETRY_TIMEOUT = ConfigOptions.key("retry-timeout")
            .durationType()
            .noDefaultValue()
            .withDescription("How long to reconnect to a segment store; the profile's, or 0 for no limit");

    public static final ConfigOption<String> START = ConfigOptions.key("scan.start")
            .stringType()
            .defaultValue("earliest")
            .withDescription("earliest, latest, a time, a position or bookmark:NAME");
    public static final ConfigOption<String> END = text("scan.end", "latest, a time, a position or bookmark:NAME");
    public static final ConfigOption<String> BOOKMARK =
            text("scan.bookmark", "The bookmark that gets the position of each completed checkpoint");
    public static final ConfigOption<Boolean> KEY_ORDER = ConfigOptions.key("scan.key-order")
            .booleanType()
            .defaultValue(true)
            .withDescription("Keep each key's events in order, which needs aligned checkpoints");
    public static final ConfigOption<Boolean> SKIP_TRUNCATED = ConfigOptions.key("scan.skip-truncated")
            .booleanType()
            .defaultValue(false)
            .withDescription("Go on if a truncation has deleted unread events");
    public static final ConfigOption<Checkpoints> CHECKPOINTS = ConfigOptions.key("scan.checkpoints")
            .enumType(Checkpoints.class)
            .noDefaultValue()
            .withDescription("How the job takes checkpoints; counts only if the source cannot see that");
    public static final ConfigOption<MemorySize> READER_MEMORY = memory("scan.memory", "Each subtask's read-ahead");

    public static final ConfigOption<MemorySize> WRITER_MEMORY =
            memory("sink.memory", "The memory for each subtask's unacknowledged events");
    public static final ConfigOption<Delivery> DELIVERY = ConfigOptions.key("sink.delivery-guarantee")
            .enumType(Delivery.class)
            .defaultValue(Delivery.AT_LEAST_ONCE)
            .withDescription("at-least-once or exactly-once");
    public static final ConfigOption<Duration> LEASE = ConfigOptions.key("sink.transaction-lease")
            .durationType()
            .defaultValue(Duration.ofDays(1))
            .withDescription("How long a transaction outlives a failed job");
    public static final ConfigOption<LostTransaction> LOST_TRANSACTION = ConfigOptions.key("sink.lost-transaction")
            .enumType(LostTransaction.class)
            .defaultValue(LostTransaction.FAIL)
            .withDescription("fail, skip-unknown or skip");
    public static final ConfigOption<List<String>> ROUTING_KEY = ConfigOptions.key("sink.routing-key")
            .stringType()
            .asList()
            .noDefaultValue()
            .withDescription("The columns of a table's routing key, separated by semicolons");

    static final List<ConfigOption<?>> CONNECTION = List.of(
            CONTROLLER,
            PROFILE,
            TLS_CA,
            TLS_CERT,
            TLS_KEY,
            TLS_SERVER_NAME,
            USER,
            PASSWORD,
            PASSWORD_FILE,
            TOKEN_FILE,
            TIMEOUT,
            RETRY_TIMEOUT);
    static final List<ConfigOption<?>> SCAN_AND_SINK = List.of(
            START,
            END,
            KEY_ORDER,
            SKIP_TRUNCATED,
            CHECKPOINTS,
            READER_MEMORY,
            WRITER_MEMORY,
            DELIVERY,
            LEASE,
            LOST_TRANSACTION,
            ROUTING_KEY);

    private MillraceOptions() {}

    private static ConfigOption<String> text(String key, String description) {
        return ConfigOptions.key(key).stringType().noDefaultValue().withDescription(description);
    }

    /** Eight slots with a source and a sink each take half the heap of Flink's default task manager. */
    private static ConfigOption<MemorySize> memory(String key, String description) {
        return ConfigOptions.key(key)
                .memoryType()
                .defaultValue(MemorySize.ofMebiBytes(16))
                .withDescription(description);
    }

    private static String word(Enum<?> value) {
        return value.name().toLowerCase(Locale.ROOT).replace('_', '-');
    }
}
