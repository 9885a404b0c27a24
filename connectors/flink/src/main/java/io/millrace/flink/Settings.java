// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import io.millrace.BookmarkName;
import io.millrace.ClientOptions;
import io.millrace.MillraceClient;
import io.millrace.MillraceException;
import io.millrace.Position;
import io.millrace.StreamName;
import java.io.IOException;
import java.io.Serializable;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.time.format.DateTimeParseException;
import java.util.UUID;
import java.util.function.Function;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.Configuration;
import org.jspecify.annotations.Nullable;
import org.slf4j.LoggerFactory;

/** The checked options of a source, sink or catalog. Every error names its option. */
final class Settings implements Serializable {
    private static final long serialVersionUID = 1;
    private static final String BOOKMARK_PREFIX = "bookmark:";
    private static final Duration SHORT_LEASE = Duration.ofMinutes(10);

    /** Travels in the job graph. It tells a job from an earlier one to which a deployment has given the same id. */
    final String nonce = UUID.randomUUID().toString();

    private final Configuration options;
    private transient volatile boolean hasShortLease;

    /** Reads no file, because the files may exist only on the machines that run the job. */
    Settings(Configuration given) {
        options = new Configuration(given);
        boolean hasFile = has(MillraceOptions.PASSWORD_FILE);
        if (hasFile && has(MillraceOptions.PASSWORD)) {
            throw invalid(MillraceOptions.PASSWORD_FILE, "give either a password or its file");
        }
        needsBoth(MillraceOptions.USER, hasFile ? MillraceOptions.PASSWORD_FILE : MillraceOptions.PASSWORD);
        needsBoth(MillraceOptions.TLS_CERT, MillraceOptions.TLS_KEY);
        if (has(MillraceOptions.USER) && has(MillraceOptions.TOKEN_FILE)) {
            throw invalid(MillraceOptions.TOKEN_FILE, "give either a password or a token");
        }
        configure(ClientOptions.of("127.0.0.1:9090"), hasFile ? "unread" : get(MillraceOptions.PASSWORD));
        get(MillraceOptions.CHECKPOINTS);
        Duration lease = get(MillraceOptions.LEASE);
        if (lease.compareTo(Duration.ofSeconds(10)) < 0 || lease.compareTo(Duration.ofDays(1)) > 0) {
            throw invalid(
                    MillraceOptions.LEASE,
                    "it can be 10 s to 1 day, and at most the server's transaction-lease-max-seconds");
        }
    }

    Duration lease() {
        return hasShortLease ? SHORT_LEASE : get(MillraceOptions.LEASE);
    }

    /** Makes the call with the sink's lease. The default gives way to a server's lower limit. */
    <T> T leased(Function<Duration, T> call) {
        try {
            return call.apply(lease());
        } catch (MillraceException failure) {
            boolean isRefused = failure.code() == MillraceException.Code.INVALID_ARGUMENT;
            if (!isRefused || hasShortLease || has(MillraceOptions.LEASE)) throw failure;
            LoggerFactory.getLogger(Settings.class).warn("The sink's lease is 10 minutes: {}", failure.getMessage());
            hasShortLease = true;
            return call.apply(SHORT_LEASE);
        }
    }

    static Settings ofStream(Configuration given) {
        Settings settings = new Settings(given);
        settings.stream();
        settings.place(MillraceOptions.START);
        if (settings.isBounded()) settings.place(MillraceOptions.END);
        settings.bookmark();
        return settings;
    }

    static IllegalArgumentException invalid(ConfigOption<?> option, String why) {
        return new IllegalArgumentException("invalid option '" + option.key() + "': " + why);
    }

    <T> T get(ConfigOption<T> option) {
        return options.get(option);
    }

    boolean has(ConfigOption<?> option) {
        return options.contains(option);
    }

    /** Returns the option as the user wrote it. */
    String text(ConfigOption<?> option) {
        return options.toMap().get(option.key());
    }

    boolean isBounded() {
        return has(MillraceOptions.END);
    }

    StreamName stream() {
        if (!has(MillraceOptions.STREAM)) throw invalid(MillraceOptions.STREAM, "it is missing");
        // A topic's stream has a dot for each underscore behind the slash. connect() checks that it is one.
        return parse(MillraceOptions.STREAM, text -> StreamName.parse(text.replaceAll("_(?=[^/]*$)", ".")));
    }

    /** Returns the bookmark in which a source publishes its position, if any. */
    @Nullable
    BookmarkName bookmark() {
        return has(MillraceOptions.BOOKMARK) ? parse(MillraceOptions.BOOKMARK, this::bookmarkName) : null;
    }

    MillraceClient connect() {
        ClientOptions client = has(MillraceOptions.PROFILE)
                ? parse(MillraceOptions.PROFILE, file -> ClientOptions.fromProfile(Path.of(file)))
                : ClientOptions.of("127.0.0.1:9090");
        MillraceClient connected = MillraceClient.create(configure(client, password()));
        if (!has(MillraceOptions.STREAM)) return connected;
        try {
            Outages.atStart(() -> connected.streams().resolve(get(MillraceOptions.STREAM)));
        } catch (RuntimeException failure) {
            connected.close();
            throw failure;
        }
        return connected;
    }

    @Nullable
    String password() {
        return has(MillraceOptions.PASSWORD_FILE)
                ? secret(MillraceOptions.PASSWORD_FILE)
                : get(MillraceOptions.PASSWORD);
    }

    /** Returns the first line of the option's file, as it is now. */
    String secret(ConfigOption<String> file) {
        try {
            return Files.readString(Path.of(get(file)))
                    .lines()
                    .findFirst()
                    .orElseThrow(() -> invalid(file, "the file is empty"));
        } catch (IOException failure) {
            throw invalid(file, failure.toString());
        }
    }

    boolean startsAtHead() {
        return get(MillraceOptions.START).strip().equals("earliest");
    }

    /** Returns the way to find the position of {@code scan.start} or {@code scan.end}. */
    Function<MillraceClient, Position> place(ConfigOption<String> option) {
        StreamName stream = stream();
        String text = get(option).strip();
        if (text.equals("earliest")) return client -> client.streams().head(stream);
        if (text.equals("latest")) return client -> client.streams().tail(stream);
        if (text.startsWith(BOOKMARK_PREFIX)) {
            BookmarkName name = parse(option, given -> bookmarkName(text.substring(BOOKMARK_PREFIX.length())));
            return client -> positionOf(client, option, name);
        }
        if (text.contains("/")) {
            Position position = parse(option, given -> Position.parse(text));
            if (position.stream().equals(stream)) return client -> position;
            throw invalid(option, "the position belongs to stream " + position.stream() + ", not to " + stream);
        }
        try {
            Instant time = OffsetDateTime.parse(text.replace(' ', 'T')).toInstant();
            return client -> client.streams().positionAt(stream, time);
        } catch (DateTimeParseException notATime) {
            throw invalid(
                    option,
                    "'" + text + "' is not earliest, latest, a time with a zone such as 2026-12-18T10:00Z, a"
                            + " position such as " + stream + ":0.0@1234, or bookmark:NAME");
        }
    }

    /** A name without a scope lies in that of the stream. */
    private BookmarkName bookmarkName(String text) {
        return text.contains("/")
                ? BookmarkName.parse(text)
                : new BookmarkName(stream().scope(), text);
    }

    /** A job that starts at its own bookmark begins at the head in its first run. */
    private Position positionOf(MillraceClient client, ConfigOption<String> option, BookmarkName name) {
        boolean isOwn = option == MillraceOptions.START && name.equals(bookmark());
        try {
            // The last commit clears the mark, so a position that is read afterwards is final.
            boolean isInUse = option == MillraceOptions.START
                    && !isOwn
                    && client.bookmarks().isMarked(name);
            Position found = client.bookmarks().position(name, stream()).orElse(null);
            if (found != null && isInUse) {
                throw invalid(
                        option,
                        "bookmark " + name + " is marked by a Flink job that still runs, or that ended without a"
                                + " savepoint, so its output may lack events before that position. Stop that job with a"
                                + " savepoint, or start at " + found);
            }
            if (found != null) return found;
        } catch (MillraceException failure) {
            if (failure.code() != MillraceException.Code.NOT_FOUND) throw failure;
            if (!isOwn) throw invalid(option, "bookmark " + name + " does not exist");
        }
        if (isOwn) return client.streams().head(stream());
        throw invalid(option, "bookmark " + name + " has no position in stream " + stream());
    }

    private ClientOptions configure(ClientOptions client, @Nullable String password) {
        apply(MillraceOptions.CONTROLLER, client::controllers);
        apply(MillraceOptions.TLS_CA, file -> client.trust(Path.of(file)));
        apply(
                MillraceOptions.TLS_CERT,
                file -> client.certificate(Path.of(file), Path.of(get(MillraceOptions.TLS_KEY))));
        apply(MillraceOptions.TLS_SERVER_NAME, client::serverName);
        apply(MillraceOptions.USER, user -> client.password(user, password));
        apply(MillraceOptions.TOKEN_FILE, file -> client.tokenFile(Path.of(file)));
        apply(MillraceOptions.TIMEOUT, client::connectTimeout);
        apply(MillraceOptions.RETRY_TIMEOUT, client::retryTimeout);
        parse(MillraceOptions.READER_MEMORY, size -> client.readerMemory(size.getBytes()));
        parse(MillraceOptions.WRITER_MEMORY, size -> client.writerMemory(size.getBytes()));
        return client;
    }

    private <V> void apply(ConfigOption<V> option, Function<V, ClientOptions> setter) {
        if (has(option)) parse(option, setter);
    }

    private <V, T> T parse(ConfigOption<V> option, Function<V, T> parser) {
        try {
            return parser.apply(get(option));
        } catch (MillraceException | IllegalArgumentException refusal) {
            throw invalid(option, refusal.getMessage());
        }
    }

    private void needsBoth(ConfigOption<String> one, ConfigOption<String> other) {
        if (has(one) == has(other)) return;
        throw invalid(has(one) ? one : other, "it needs the option '" + (has(one) ? other : one).key() + "'");
    }
}
