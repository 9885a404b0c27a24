// SPDX-License-Identifier: Apache-2.0
package millrace.bench;

import java.util.function.Consumer;

/** One open reader of a whole stream or topic. */
interface Feed {
    /** Passes on the events that have arrived. Waits for a moment if there are none. */
    void poll(Consumer<byte[]> each) throws Exception;

    void close() throws Exception;
}
