// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A server's address. Any thread. */
record Endpoint(String host, int port) {
    static final int LIST_MAX = 32;

    private static final Pattern ENTRY =
            Pattern.compile("(?:([a-z]+)://)?(?:\\[([0-9A-Fa-f:.]+)]|([A-Za-z0-9._-]+)):(\\d{1,5})/?");
    private static final Pattern LOOPBACK =
            Pattern.compile("(?i)localhost|::1|127(\\.(25[0-5]|2[0-4]\\d|1?\\d?\\d)){3}");
    private static final Pattern TLS = Pattern.compile("[\\s,]*(tls|ssl|pravegas)://");

    static boolean asksForTls(String list) {
        return TLS.matcher(list).lookingAt();
    }

    static List<Endpoint> parseList(String list) {
        if (list.contains("@")) {
            throw MillraceException.invalid("an address holds no user or password; give them separately");
        }
        Set<Endpoint> all = new LinkedHashSet<>();
        for (String entry : list.split(",")) {
            if (entry.isBlank()) continue;
            Matcher parts = ENTRY.matcher(entry.strip());
            String quoted = "'" + MillraceException.shown(entry) + "'";
            int port = parts.matches() ? Integer.parseInt(parts.group(4)) : 0;
            if (port < 1 || port > 65535) throw MillraceException.invalid(quoted + " is not HOST:PORT");
            String scheme = parts.group(1);
            if (scheme != null && !(asksForTls(list) ? asksForTls(entry) : scheme.matches("tcp|pravega"))) {
                throw MillraceException.invalid(
                        quoted + " has a wrong scheme; put tls:// before the first address, or none");
            }
            all.add(new Endpoint(parts.group(2) == null ? parts.group(3) : parts.group(2), port));
        }
        if (all.isEmpty() || all.size() > LIST_MAX) {
            throw MillraceException.invalid("give 1 to 32 controllers as HOST:PORT, with commas between them");
        }
        return List.copyOf(all);
    }

    /** Judges by the text alone, because a name server is not to be trusted with secrets. */
    boolean isThisMachine() {
        return LOOPBACK.matcher(host).matches();
    }

    @Override
    public String toString() {
        return (host.contains(":") ? "[" + host + "]" : host) + ":" + port;
    }
}
