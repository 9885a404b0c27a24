// SPDX-License-Identifier: Apache-2.0
package millrace.bench;

import java.util.function.Consumer;

/** A stream or a topic, with one open writer. */
interface Destination {
    /** The key may be null. `done` gets null after the acknowledgement, or else the failure. */
    void write(String key, byte[] event, Consumer<Throwable> done);

    /** Returns the bytes of the next event. The caller must not change them. */
    default byte[] body() {
        return Clicks.next();
    }

    /** Sends all events that the writer still holds. */
    void flush();

    /** Opens a reader at the first event, or else at the tail. */
    default Feed feed(boolean fromStart) throws Exception {
        throw new UnsupportedOperationException("no benchmark reads with this client");
    }

    /** Returns the number of a server that takes writes, or null while a copy is behind. */
    default String leader() throws Exception {
        throw new UnsupportedOperationException("no benchmark asks this client");
    }
}
