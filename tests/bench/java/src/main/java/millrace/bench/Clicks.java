// SPDX-License-Identifier: Apache-2.0
package millrace.bench;

import java.nio.charset.StandardCharsets;
import java.util.SplittableRandom;
import java.util.UUID;

/** Events of 100 bytes in the form of those of `millrace bench`. The pool has 13 MB, so compression finds few repeats. */
final class Clicks {
    private static final String[] TYPES = {"view", "view", "view", "click", "click", "scroll", "search", "add_to_cart"};
    private static final byte[][] POOL = new byte[1 << 17][];

    /** Threads that race for it only send the same event twice. */
    private static int next = 0;

    static {
        SplittableRandom random = new SplittableRandom(1);
        long time = 1_750_000_000_000L;
        for (int i = 0; i < POOL.length; ++i) {
            time += random.nextInt(4);
            String fields = "{\"id\":\"" + new UUID(random.nextLong(), random.nextLong()) + "\",\"time\":" + time
                    + ",\"type\":\"" + TYPES[random.nextInt(TYPES.length)] + "\"";
            POOL[i] = (fields + " ".repeat(99 - fields.length()) + "}").getBytes(StandardCharsets.US_ASCII);
        }
    }

    private Clicks() {}

    /** The first call makes the pool, so it must come before any measurement. The caller must not change the event. */
    static byte[] next() {
        return POOL[next++ & (POOL.length - 1)];
    }
}
