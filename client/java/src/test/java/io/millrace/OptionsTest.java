// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertThrows;
import static org.junit.Assert.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.security.cert.CertificateException;
import java.security.cert.CertificateExpiredException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.junit.Rule;
import org.junit.Test;
import org.junit.rules.TemporaryFolder;

public class OptionsTest {
    @Rule
    public final TemporaryFolder folder = new TemporaryFolder();

    private Path file(String name, String text, String permissions) throws IOException {
        Path path = Files.writeString(folder.getRoot().toPath().toRealPath().resolve(name), text);
        return Files.setPosixFilePermissions(path, PosixFilePermissions.fromString(permissions));
    }

    private static void refused(String part, Runnable call) {
        String message = assertThrows(MillraceException.class, call::run).getMessage();
        assertTrue(message, message.contains(part) && !message.contains("secret"));
    }

    @Test
    public void namesTheRenewalOnlyOfAnExpiredCertificate() {
        Endpoint server = new Endpoint("a", 1);
        Throwable expired = new CertificateException("no valid path", new CertificateExpiredException());
        assertTrue(String.valueOf(Tls.refusal(expired, server)).contains("renew it"));
        Throwable foreign = new CertificateException("no valid path");
        assertTrue(String.valueOf(Tls.refusal(foreign, server)).endsWith("the trusted authority"));
    }

    @Test
    public void readsProperties() {
        Properties defaults = new Properties();
        defaults.putAll(Map.of("controller", "tls://a:1 ", "timeout", "1", "user", "me", "password", "secret "));
        Properties properties = new Properties(defaults);
        properties.putAll(Map.of("timeout", 30, "writer-memory", "2GiB", "reader-memory", 2 << 20));
        ClientOptions options = ClientOptions.fromProperties(properties);
        assertEquals(List.of(new Endpoint("a", 1)), options.controllers);
        assertEquals(
                List.of(true, "me:secret ", 30L, 2L << 30, 2L << 20),
                List.of(
                        options.tls,
                        options.userAndPassword,
                        options.connectTimeout.toSeconds(),
                        options.writerMemory,
                        options.readerMemory));

        properties.put("writer-memory", "9999999999GiB");
        refused("1 MiB to 4 GiB", () -> ClientOptions.fromProperties(properties));
        properties.put("writer-memory", "secret");
        refused("such as 16MiB", () -> ClientOptions.fromProperties(properties));
        properties.put("pasword", "secret");
        refused("'pasword' is none of", () -> ClientOptions.fromProperties(properties));
    }

    @Test
    public void readsAProfile() throws IOException {
        Path password = file("password", "\ufeffsecret\r\nmore", "rw-------");
        ClientOptions options = ClientOptions.fromProfile(file(
                "profile",
                "controller = a:1, b:2 # two\n"
                        + "user = \"x \\\"y\"\n"
                        + "password-file = password\n"
                        + "tls-ca = ca#1.pem\n"
                        + "timeout = 1.5m\n",
                "rw-r--r--"));
        assertEquals(List.of(new Endpoint("a", 1), new Endpoint("b", 2)), options.controllers);
        assertEquals("x \"y:secret", options.userAndPassword);
        assertEquals(password.resolveSibling("ca#1.pem"), options.authorities);
        assertEquals(Duration.ofSeconds(90), options.connectTimeout);
        assertTrue(options.tls);
        assertEquals(
                Path.of("/h/.config/millrace/profile"),
                Profile.usualPath(Map.of("HOME", "/h", "XDG_CONFIG_HOME", "relative")));
    }

    @Test
    public void readsAPathAsAShellWould() throws IOException {
        String home = System.getenv().getOrDefault("HOME", System.getProperty("user.home"));
        Path profile = file("profile", "tls-ca = '~/ca.pem'\r", "rw-------");
        assertEquals(Path.of(home, "ca.pem"), ClientOptions.fromProfile(profile).authorities);
    }

    @Test
    public void refusesBadProfilesWithoutQuotingThem() throws IOException {
        Map<String, String> reasons = Map.of(
                "secret",
                "line 1 is not",
                "\nsecret = 1",
                "line 2 names none of",
                "password = \"secret",
                "line 1 is not",
                "user = a\nuser = b",
                "set twice",
                "password = secret",
                "both a user and a password",
                "password = secret\ntoken-file = t",
                "only one of",
                "timeout = secret",
                "timeout is a number",
                "tls-key = k",
                "needs tls-cert",
                "user = " + "a b".repeat(30_000),
                "larger than");
        for (Map.Entry<String, String> bad : reasons.entrySet()) {
            Path profile = file("profile", bad.getKey(), "rw-------");
            refused(bad.getValue(), () -> ClientOptions.fromProfile(profile));
        }
        assertEquals(
                60_000,
                Profile.parse("user = " + "a b".repeat(20_000)).get("user").length());
        Path open = file("profile", "user = a\npassword = secret", "rw-r--r--");
        refused("chmod 600", () -> ClientOptions.fromProfile(open));
    }

    @Test
    public void refusesBadOptions() throws IOException {
        refused("not HOST:PORT", () -> ClientOptions.of("a:65536"));
        refused("wrong scheme", () -> ClientOptions.of("a:1,tls://b:1"));
        refused("no user or password", () -> ClientOptions.of("a:secret@b:1"));
        refused("1 MiB to 4 GiB", () -> ClientOptions.of("a:1").writerMemory(1));
        refused(
                "without TLS",
                () -> MillraceClient.create(ClientOptions.of("node.invalid:1").password("a", "secret")));
        Path empty = file("ca.pem", "", "rw-------");
        refused("ca.pem", () -> MillraceClient.create(ClientOptions.of("a:1").trust(empty)));
    }
}
