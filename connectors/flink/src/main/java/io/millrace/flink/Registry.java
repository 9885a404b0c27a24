// SPDX-License-Identifier: Apache-2.0
package io.millrace.flink;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.millrace.StreamName;
import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.util.Base64;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.table.catalog.exceptions.CatalogException;
import org.apache.flink.table.factories.FactoryUtil;
import org.jspecify.annotations.Nullable;

/** Calls the server's schema registry, and configures the format avro-confluent to use it. */
final class Registry {
    static final ObjectMapper JSON = new ObjectMapper();
    private static final Duration TIMEOUT = Duration.ofSeconds(30);
    private static final int REPLY_BYTES_MAX = 64 << 20;
    private static final String SUFFIX = "-value";

    private final Settings settings;
    private final String address;
    private final HttpClient http;

    Registry(Settings settings) {
        this.settings = settings;
        address = settings.get(MillraceCatalogFactory.REGISTRY).replaceFirst("/+$", "");
        if (!address.matches("https?://([A-Za-z0-9.-]+|\\[[0-9A-Fa-f:]+])(:\\d{1,5})?")) {
            throw Settings.invalid(MillraceCatalogFactory.REGISTRY, "write http://HOST:PORT or https://HOST:PORT");
        }
        checkLoginTo(address, settings);
        HttpClient.Builder client =
                HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).connectTimeout(TIMEOUT);
        if (settings.has(MillraceOptions.TLS_CA)) client.sslContext(trusting(settings.get(MillraceOptions.TLS_CA)));
        http = client.build();
    }

    static void checkLoginTo(String url, Settings settings) {
        boolean hasSecret = settings.has(MillraceOptions.USER) || settings.has(MillraceOptions.TOKEN_FILE);
        if (hasSecret && !url.matches("https:[^,]*|http://(localhost|127\\.[\\d.]+|\\[::1])(:\\d+)?(/[^,]*)?")) {
            throw Settings.invalid(MillraceCatalogFactory.REGISTRY, "a login to another machine needs https://");
        }
    }

    /** Returns the names for which the scope has a schema. */
    Set<String> streams(String scope) {
        Set<String> names = new HashSet<>();
        JsonNode subjects = call("GET", scope, "/subjects", null)
                .orElseThrow(() -> new CatalogException(address + " has no schema registry for scope " + scope));
        for (JsonNode subject : subjects) {
            String name = subject.asText();
            if (name.endsWith(SUFFIX)) names.add(name.substring(0, name.length() - SUFFIX.length()));
        }
        return names;
    }

    Optional<JsonNode> latest(StreamName stream) {
        return call("GET", stream.scope(), subjectOf(stream) + "/versions/latest", null);
    }

    void register(StreamName stream, String schema) {
        String body = JSON.createObjectNode().put("schema", schema).toString();
        call("POST", stream.scope(), subjectOf(stream) + "/versions", body)
                .orElseThrow(() -> new CatalogException(address + " has no schema registry for " + stream));
    }

    void delete(StreamName stream) {
        call("DELETE", stream.scope(), subjectOf(stream), null);
    }

    /** The format then writes with the registered schema, instead of adding a version of its own. */
    Map<String, String> formatOptions(StreamName stream, String schema) {
        Map<String, String> format = new HashMap<>();
        format.put("url", address + "/registry/" + stream.scope());
        format.put("subject", stream.stream() + SUFFIX);
        format.put("schema", schema);
        if (settings.has(MillraceOptions.TLS_CA)) {
            format.put("ssl.truststore.location", settings.get(MillraceOptions.TLS_CA));
            format.put("properties.schema.registry.ssl.truststore.type", "PEM");
        }
        Map<String, String> options = new HashMap<>(
                Map.of(FactoryUtil.FORMAT.key(), CatalogFormat.NAME, CatalogFormat.ENABLED.key(), "true"));
        format.forEach((key, value) -> options.put(CatalogFormat.NAME + "." + key, value));
        return options;
    }

    private static String subjectOf(StreamName stream) {
        return "/subjects/" + stream.stream() + SUFFIX;
    }

    /** Returns nothing for the status 404. Names of scopes and streams need no escaping. */
    private Optional<JsonNode> call(String method, String scope, String path, @Nullable String body) {
        HttpRequest.Builder request = HttpRequest.newBuilder(URI.create(address + "/registry/" + scope + path))
                .timeout(TIMEOUT)
                .header("Content-Type", "application/vnd.schemaregistry.v1+json")
                .method(method, HttpRequest.BodyPublishers.ofString(Objects.requireNonNullElse(body, "")));
        if (settings.has(MillraceOptions.USER)) {
            byte[] login = (settings.get(MillraceOptions.USER) + ":" + settings.password()).getBytes(UTF_8);
            request.header("Authorization", "Basic " + Base64.getEncoder().encodeToString(login));
        } else if (settings.has(MillraceOptions.TOKEN_FILE)) {
            request.header(
                    "Authorization",
                    "Bearer " + settings.secret(MillraceOptions.TOKEN_FILE).strip());
        }
        try {
            HttpResponse<InputStream> reply = http.send(request.build(), HttpResponse.BodyHandlers.ofInputStream());
            try (InputStream in = reply.body()) {
                if (reply.statusCode() == 404) return Optional.empty();
                String text = new String(in.readNBytes(REPLY_BYTES_MAX), UTF_8);
                if (reply.statusCode() == 200) return Optional.of(JSON.readTree(text));
                throw new CatalogException("the schema registry answers " + method + " " + path + " with "
                        + reply.statusCode() + ": " + text.substring(0, Math.min(text.length(), 1000)));
            }
        } catch (IOException failure) {
            throw new CatalogException("cannot use the schema registry at " + address + " ('registry')", failure);
        } catch (InterruptedException interrupt) {
            Thread.currentThread().interrupt();
            throw new CatalogException(interrupt);
        }
    }

    private static SSLContext trusting(String file) {
        try (InputStream pem = Files.newInputStream(Path.of(file))) {
            KeyStore authorities = KeyStore.getInstance(KeyStore.getDefaultType());
            authorities.load(null, null);
            for (Certificate one : CertificateFactory.getInstance("X.509").generateCertificates(pem)) {
                authorities.setCertificateEntry("authority" + authorities.size(), one);
            }
            TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
            trust.init(authorities);
            SSLContext context = SSLContext.getInstance("TLS");
            context.init(null, trust.getTrustManagers(), null);
            return context;
        } catch (IOException | GeneralSecurityException failure) {
            throw Settings.invalid(MillraceOptions.TLS_CA, failure.toString());
        }
    }
}
