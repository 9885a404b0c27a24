// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.function.Predicate;

/** A pool of connections to segment stores. */
final class Links {
    private final Core core;
    private final Map<Endpoint, List<Link>> open = new HashMap<>();
    private long ended;
    private boolean closed;

    Links(Core core) {
        this.core = core;
    }

    /** Returns a connection that {@code fits} accepts. It must accept a new one. */
    Link to(Endpoint store, Predicate<Link> fits) {
        if (closed) throw Loop.closedError();
        for (Link link : open.getOrDefault(store, List.of())) {
            if (fits.test(link)) return link;
        }
        Link link = new Link(core, store);
        fits.test(link);
        List<Link> links = open.computeIfAbsent(store, same -> new ArrayList<>());
        links.add(link);
        link.ended.thenRun(() -> {
            ++ended;
            links.remove(link);
            if (links.isEmpty()) open.remove(store);
        });
        return link;
    }

    /** Counts the connections that have ended. */
    long ended() {
        return ended;
    }

    void close() {
        closed = true;
        shutAll(link -> Loop.closedError());
    }

    void shutAll(Function<Link, MillraceException> reason) {
        open.values().stream().flatMap(List::stream).toList().forEach(link -> link.shut(reason.apply(link)));
    }
}
