// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.MillraceException.Code;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/** Finds the addresses of hosts. Connections to one host share a lookup, so a slow name occupies only one thread. */
final class Names {
    /** May block. Tests replace it. */
    interface Lookup {
        InetAddress[] addressesOf(String host) throws UnknownHostException;
    }

    private final Core core;
    private final Map<String, CompletableFuture<List<InetAddress>>> asking = new HashMap<>();
    private final Map<Endpoint, InetAddress> lastFailed = Core.cache(1024);

    Names(Core core) {
        this.core = core;
    }

    CompletableFuture<List<InetAddress>> all(String host) {
        CompletableFuture<List<InetAddress>> running = asking.get(host);
        if (running != null) return running;
        CompletableFuture<List<InetAddress>> answer =
                core.loop.offload(() -> lookUp(host)).whenComplete((addresses, failure) -> asking.remove(host));
        if (!answer.isDone()) asking.put(host, answer);
        return answer;
    }

    /** Returns the address after the last one that failed, because a server may listen at only one of its name's. */
    CompletableFuture<InetAddress> next(Endpoint server) {
        return all(server.host()).thenApply(addresses -> {
            InetAddress failed = lastFailed.get(server);
            return addresses.get(failed == null ? 0 : (addresses.indexOf(failed) + 1) % addresses.size());
        });
    }

    void failed(Endpoint server, InetAddress address) {
        lastFailed.put(server, address);
    }

    private List<InetAddress> lookUp(String host) {
        try {
            return List.of(core.options.lookup.addressesOf(host));
        } catch (UnknownHostException unknown) {
            throw new MillraceException(Code.UNAVAILABLE, "the host name " + host + " is unknown");
        }
    }
}
