// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermission;
import java.time.Duration;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Function;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** Reads the command line's profile file into options. Errors never quote a value. Any thread. */
final class Profile {
    private static final int FILE_BYTES_MAX = 64 << 10;
    private static final Pattern LINE = Pattern.compile(
            "([a-z-]++)\\h*+=\\h*+(?:\"((?:[^\"\\\\]|\\\\[\"\\\\])*+)\"|([^\"#](?:\\H|\\h++(?=[^#]))*+))(?:\\h++#.*)?");
    private static final Pattern DURATION = Pattern.compile("(\\d{1,9}(?:\\.\\d{1,9})?) ?(ms|s|m|h|d)?");
    private static final Pattern SIZE = Pattern.compile("(\\d{1,10}) ?(?:([KMG])iB)?");
    private static final Set<String> NAMES = Set.of(
            "controller",
            "timeout",
            "retry-timeout",
            "takeover-timeout",
            "compress",
            "output",
            "user",
            "password",
            "password-file",
            "token-file",
            "tls-ca",
            "tls-cert",
            "tls-key",
            "tls-server-name",
            "allow-plaintext-credentials");

    private Profile() {}

    static Path usualPath(Map<String, String> environment) {
        String named = environment.getOrDefault("MILLRACE_PROFILE", "");
        if (!named.isEmpty()) return Path.of(named);
        String directory = environment.getOrDefault("XDG_CONFIG_HOME", "");
        if (!directory.startsWith("/")) {
            directory = environment.getOrDefault("HOME", System.getProperty("user.home")) + "/.config";
        }
        return Path.of(directory, "millrace", "profile");
    }

    static ClientOptions read(Path file) {
        try {
            Map<String, String> values = parse(readSmall(file));
            checkPrivate(file, values.containsKey("password"));
            // A link to a profile must find the files beside the real one.
            return options(values, file.toRealPath().getParent());
        } catch (IOException | InvalidPathException failure) {
            throw MillraceException.invalid("profile " + file + ": " + failure);
        } catch (MillraceException failure) {
            throw failure.during("profile " + file);
        }
    }

    static ClientOptions read(Properties properties) {
        Map<String, String> values = new HashMap<>();
        properties.stringPropertyNames().forEach(name -> values.put(name, properties.getProperty(name)));
        // Programs also put numbers and paths there.
        properties.forEach((name, value) -> values.put(name.toString(), value.toString()));
        values.replaceAll((name, value) -> name.equals("password") ? value : value.strip());

        Set<String> known = new TreeSet<>(NAMES);
        known.removeAll(Set.of("output", "takeover-timeout"));
        known.addAll(Set.of("writer-memory", "reader-memory"));
        for (String name : values.keySet()) {
            if (!known.contains(name)) {
                throw MillraceException.invalid(
                        "the property '" + MillraceException.shown(name) + "' is none of " + known);
            }
        }
        values.values().removeIf(String::isEmpty);
        try {
            ClientOptions options = options(values, Path.of("").toAbsolutePath());
            if (values.containsKey("writer-memory")) options.writerMemory(size(values, "writer-memory"));
            if (values.containsKey("reader-memory")) options.readerMemory(size(values, "reader-memory"));
            return options;
        } catch (IOException | InvalidPathException failure) {
            throw MillraceException.invalid("the client's properties: " + failure);
        }
    }

    private static long size(Map<String, String> values, String name) {
        Matcher parts = SIZE.matcher(values.get(name));
        if (!parts.matches()) throw MillraceException.invalid(name + " is a number of bytes, or a size such as 16MiB");
        int power = parts.group(2) == null ? 0 : "KMG".indexOf(parts.group(2)) + 1;
        return (long) Math.scalb(Double.parseDouble(parts.group(1)), 10 * power);
    }

    private static boolean flag(Map<String, String> values, String name) {
        String word = values.getOrDefault(name, "false").toLowerCase(Locale.ROOT);
        if (word.matches("true|yes|on|1")) return true;
        if (word.matches("false|no|off|0")) return false;
        throw MillraceException.invalid(name + " is true or false");
    }

    static String readSmall(Path file) {
        try (InputStream in = Files.newInputStream(file)) {
            byte[] bytes = in.readNBytes(FILE_BYTES_MAX + 1);
            if (bytes.length > FILE_BYTES_MAX) throw MillraceException.invalid(file + " is larger than 64 KiB");
            return new String(bytes, StandardCharsets.UTF_8).replaceFirst("^\ufeff", "");
        } catch (IOException failure) {
            throw MillraceException.invalid("cannot read " + file + ": " + failure);
        }
    }

    /** Returns the settings whose values are not empty. */
    static Map<String, String> parse(String text) {
        Map<String, String> values = new HashMap<>();
        int number = 0;
        for (String raw : text.lines().toList()) {
            ++number;
            String line = raw.replace('\u00a0', ' ').strip();
            if (line.isEmpty() || line.startsWith("#")) continue;
            Matcher parts = LINE.matcher(line);
            if (!parts.matches()) throw MillraceException.invalid("line " + number + " is not 'name = value'");
            if (!NAMES.contains(parts.group(1))) {
                throw MillraceException.invalid("line " + number + " names none of " + new TreeSet<>(NAMES));
            }
            String value =
                    parts.group(2) == null ? parts.group(3) : parts.group(2).replaceAll("\\\\(.)", "$1");
            if (parts.group(2) == null && !parts.group(1).equals("password")) {
                value = value.replaceFirst("^['\u2018\u201c](.*)['\u2019\u201d]$", "$1");
            }
            if (values.put(parts.group(1), value) != null) {
                throw MillraceException.invalid(parts.group(1) + " is set twice");
            }
        }
        values.values().removeIf(String::isEmpty);
        return values;
    }

    private static ClientOptions options(Map<String, String> values, Path directory) throws IOException {
        ClientOptions options = ClientOptions.of(values.getOrDefault("controller", "127.0.0.1:9090"));
        Function<String, Path> path = name -> pathOf(values.get(name), directory);
        if (values.containsKey("timeout")) options.connectTimeout(duration(values, "timeout"));
        if (values.containsKey("retry-timeout")) options.retryTimeout(duration(values, "retry-timeout"));
        if (values.containsKey("tls-ca")) options.trust(path.apply("tls-ca"));
        if (values.containsKey("tls-server-name")) options.serverName(values.get("tls-server-name"));
        if (values.containsKey("tls-cert")) {
            options.certificate(
                    path.apply("tls-cert"), path.apply(values.containsKey("tls-key") ? "tls-key" : "tls-cert"));
        } else if (values.containsKey("tls-key")) {
            throw MillraceException.invalid("tls-key needs tls-cert");
        }
        if (flag(values, "allow-plaintext-credentials")) options.allowPlaintextCredentials();
        options.compress(flag(values, "compress"));
        if (Stream.of("password", "password-file", "token-file")
                        .filter(values::containsKey)
                        .count()
                > 1) {
            throw MillraceException.invalid("give only one of password, password-file and token-file");
        }
        String password = values.getOrDefault("password", "");
        if (values.containsKey("password-file")) {
            password =
                    readSmall(path.apply("password-file")).lines().findFirst().orElse("");
            checkPrivate(path.apply("password-file"), true);
        }
        if (values.containsKey("user") || !password.isEmpty()) {
            options.password(values.getOrDefault("user", ""), password);
        }
        if (values.containsKey("token-file")) options.tokenFile(path.apply("token-file"));
        return options;
    }

    private static Path pathOf(String text, Path directory) {
        if (!text.startsWith("~/") || Files.exists(directory.resolve(text))) return directory.resolve(text);
        return Path.of(System.getenv().getOrDefault("HOME", System.getProperty("user.home")), text.substring(2));
    }

    private static Duration duration(Map<String, String> values, String name) {
        Matcher parts = DURATION.matcher(values.get(name));
        if (!parts.matches()) {
            throw MillraceException.invalid(name + " is a number of seconds, or a time such as 500ms or 2m");
        }
        long millis = switch (Objects.requireNonNullElse(parts.group(2), "s")) {
            case "ms" -> 1;
            case "s" -> 1000;
            case "h" -> 3_600_000;
            case "d" -> 86_400_000;
            default -> 60_000;
        };
        return Duration.ofMillis(Math.round(Double.parseDouble(parts.group(1)) * millis));
    }

    /** A container's secrets come on a read-only mount, whose permissions the user cannot choose. */
    private static void checkPrivate(Path file, boolean isSecret) throws IOException {
        if (!Files.isRegularFile(file)
                || !file.getFileSystem().supportedFileAttributeViews().contains("posix")) {
            return;
        }
        Set<PosixFilePermission> rights = Files.getPosixFilePermissions(file);
        boolean open = rights.contains(PosixFilePermission.GROUP_WRITE)
                || rights.contains(PosixFilePermission.OTHERS_WRITE)
                || isSecret && rights.contains(PosixFilePermission.OTHERS_READ);
        if (open && !Files.getFileStore(file).isReadOnly()) {
            throw MillraceException.invalid("other users can read or change " + file + "; run chmod 600 on it");
        }
    }
}
