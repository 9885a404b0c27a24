// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.net.InetAddress;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.Callable;
import org.jspecify.annotations.Nullable;

/**
 * The settings of a {@link MillraceClient}. Not thread-safe; a client takes a copy. Each setter returns this object.
 */
public final class ClientOptions implements Cloneable {
    List<Endpoint> controllers = List.of();
    Duration connectTimeout = Duration.ofSeconds(10);
    Duration retryTimeout = Duration.ZERO;
    long writerMemory = 64 << 20;
    long readerMemory = 16 << 20;
    boolean compress;
    boolean tls;
    boolean allowPlaintext;
    Names.Lookup lookup = InetAddress::getAllByName;

    @Nullable
    Path authorities;

    @Nullable
    Path certificate;

    @Nullable
    Path key;

    @Nullable
    String serverName;

    @Nullable
    String userAndPassword;

    @Nullable
    Callable<String> token;

    private ClientOptions() {}

    /** Returns the default options for these controllers; see {@link #controllers}. */
    public static ClientOptions of(String controllers) {
        return new ClientOptions().controllers(controllers);
    }

    /** Reads a profile of the command line: the controller, credentials, TLS settings and timeouts. */
    public static ClientOptions fromProfile(Path file) {
        return Profile.read(file);
    }

    /** Reads the profile that {@code MILLRACE_PROFILE} names, or else {@code ~/.config/millrace/profile}. */
    public static ClientOptions fromProfile() {
        return Profile.read(Profile.usualPath(System.getenv()));
    }

    /**
     * Reads the names of a profile, and also {@code writer-memory} and {@code reader-memory}, such as {@code 16MiB}. It
     * refuses other names. Paths are relative to the working directory.
     */
    public static ClientOptions fromProperties(Properties properties) {
        return Profile.read(properties);
    }

    /**
     * Sets 1 to 32 controllers of one cluster, as {@code HOST:PORT,HOST:PORT}. The client discovers the others. A
     * leading {@code tls://} turns TLS on for all connections.
     */
    public ClientOptions controllers(String list) {
        controllers = Endpoint.parseList(list);
        tls |= Endpoint.asksForTls(list);
        return this;
    }

    /**
     * Sets how long the client retries a call, or a first connection to a segment store: 1 ms to 1 h, 10 s by default.
     * A first connection gets 60 s more while a cluster may be failing over.
     */
    public ClientOptions connectTimeout(Duration timeout) {
        if (timeout.compareTo(Duration.ofMillis(1)) < 0 || timeout.compareTo(Duration.ofHours(1)) > 0) {
            throw MillraceException.invalid("connectTimeout is " + timeout + "; it can be 1 ms to 1 h");
        }
        connectTimeout = timeout;
        return this;
    }

    /** Sets how long a writer or reader reconnects after it has lost a connection. The default, 0, means no limit. */
    public ClientOptions retryTimeout(Duration timeout) {
        if (timeout.isNegative() || timeout.toDays() > 365) {
            throw MillraceException.invalid(
                    "retryTimeout is " + timeout + "; it can be up to a year, or 0 for no limit");
        }
        retryTimeout = timeout;
        return this;
    }

    /** Limits the memory of each writer's or transaction's unacknowledged events: 1 MiB to 4 GiB, 64 MiB by default. */
    public ClientOptions writerMemory(long bytes) {
        writerMemory = memory("writerMemory", bytes, 4);
        return this;
    }

    /** Limits each reader's read-ahead: 1 MiB to 1 GiB, 16 MiB by default. Each segment gets at least 4 KiB. */
    public ClientOptions readerMemory(long bytes) {
        readerMemory = memory("readerMemory", bytes, 1);
        return this;
    }

    /**
     * Compresses events with zstd on their way to and from the servers; off by default. The application must then
     * depend on {@code com.github.luben:zstd-jni}. A connection to a server that cannot compress stays plain.
     */
    public ClientOptions compress(boolean on) {
        compress = on;
        return this;
    }

    /** Trusts the authorities in this PEM file instead of the JVM's, and turns TLS on. */
    public ClientOptions trust(Path pem) {
        authorities = pem;
        tls = true;
        return this;
    }

    /**
     * Shows a client certificate, and turns TLS on. Its common name is the user, unless there are other credentials.
     * The key is unencrypted PKCS #8, and may be in the same PEM file. New connections notice replaced files.
     */
    public ClientOptions certificate(Path certificatePem, Path keyPem) {
        certificate = certificatePem;
        key = keyPem;
        tls = true;
        return this;
    }

    /** Expects this name in every server's certificate instead of its host, and turns TLS on. */
    public ClientOptions serverName(String name) {
        if (!name.matches("[A-Za-z0-9.-]+")) throw MillraceException.invalid("serverName is not a host name");
        serverName = name;
        tls = true;
        return this;
    }

    /** Logs in with a password, instead of any token. */
    public ClientOptions password(String user, String password) {
        if (user.isEmpty() || password.isEmpty() || user.contains(":")) {
            throw MillraceException.invalid("give both a user and a password; a user's name has no ':'");
        }
        userAndPassword = user + ":" + password;
        token = null;
        return this;
    }

    /**
     * Logs in with a bearer token, instead of any password. The client asks {@code source} on a thread of its own,
     * about once a second while it calls the controller, and after a refusal. So keep a token until it is about to
     * expire. The client retries after an {@link java.io.IOException}; any other exception fails the call.
     */
    public ClientOptions token(Callable<String> source) {
        token = source;
        userAndPassword = null;
        return this;
    }

    /** Logs in with the bearer token in a file, which may be replaced while the client runs. */
    public ClientOptions tokenFile(Path file) {
        return token(Login.fromFile(file));
    }

    /** Allows passwords and tokens to travel to other machines without TLS. */
    public ClientOptions allowPlaintextCredentials() {
        allowPlaintext = true;
        return this;
    }

    boolean maySendSecrets(Endpoint to) {
        return tls || allowPlaintext || to.isThisMachine();
    }

    /** Returns an independent copy. */
    @Override
    public ClientOptions clone() {
        try {
            return (ClientOptions) super.clone();
        } catch (CloneNotSupportedException impossible) {
            throw new AssertionError(impossible);
        }
    }

    private static long memory(String option, long bytes, long gibMax) {
        if (bytes >= 1 << 20 && bytes <= gibMax << 30) return bytes;
        throw MillraceException.invalid(option + " is " + bytes + "; it can be 1 MiB to " + gibMax + " GiB");
    }
}
