// SPDX-License-Identifier: Apache-2.0
package millrace.bench;

import java.util.function.Consumer;

/** A Pravega stream or a Kafka topic, with one open writer. */
interface Destination {
    /** The key may be null. `done` gets null after the acknowledgement, or else the failure. */
    void write(String key, byte[] event, Consumer<Throwable> done);

    /** Sends all events that the writer still holds. */
    void flush();
}
