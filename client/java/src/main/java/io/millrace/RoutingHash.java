// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Arrays;

/** Hashes a routing key to a number in [0, 1), as docs/protocol/routing.md defines. Any thread. */
final class RoutingHash {
    private static final long SEED = 1741865571;
    private static final long C1 = 0x87c37b91114253d5L;
    private static final long C2 = 0x4cf5ad432745937fL;

    private RoutingHash() {}

    /** MurmurHash3_x64_128 of the key's UTF-16 code units. */
    static double of(String key) {
        return hash(key, 2L * key.length());
    }

    /** Valid UTF-8 counts as its text. Other keys count as raw bytes, or many binary keys would be equal. */
    static double of(byte[] key) {
        String text = new String(key, UTF_8);
        // The decoder puts U+FFFD for invalid bytes, but a valid key may have that character too.
        if (text.indexOf(0xfffd) < 0 || Arrays.equals(text.getBytes(UTF_8), key)) return of(text);
        char[] pairs = new char[(key.length + 1) / 2];
        for (int i = 0; i < key.length; ++i) pairs[i / 2] |= (char) ((key[i] & 0xff) << 8 * (i % 2));
        return hash(new String(pairs), key.length);
    }

    /** The partition that Kafka's Java producer chooses, by MurmurHash2. */
    static int kafkaPartition(byte[] key, int partitions) {
        int factor = 0x5bd1e995;
        int hash = 0x9747b28c ^ key.length;
        int whole = key.length & ~3;
        for (int at = 0; at < whole; at += 4) {
            int word = Integer.reverseBytes(Block.intAt(key, at)) * factor;
            hash = (hash * factor) ^ ((word ^ word >>> 24) * factor);
        }
        for (int at = whole; at < key.length; ++at) hash ^= (key[at] & 0xff) << 8 * (at - whole);
        if (whole < key.length) hash *= factor;
        hash = (hash ^ hash >>> 13) * factor;
        return ((hash ^ hash >>> 15) & Integer.MAX_VALUE) % partitions;
    }

    /** Each code unit has two of the bytes, the low one first. */
    private static double hash(String key, long bytes) {
        long h1 = SEED;
        long h2 = SEED;
        int at = 0;
        for (; 2L * (at + 8) <= bytes; at += 8) {
            h1 = (Long.rotateLeft(h1 ^ first(key, at), 27) + h2) * 5 + 0x52dce729;
            h2 = (Long.rotateLeft(h2 ^ second(key, at), 31) + h1) * 5 + 0x38495ab5;
        }
        h1 ^= first(key, at) ^ bytes;
        h2 ^= second(key, at) ^ bytes;
        h1 += h2;
        h2 += h1;
        return ((mix(h1) + mix(h2)) >>> 12) * 0x1p-52;
    }

    private static long first(String key, int at) {
        return Long.rotateLeft(word(key, at) * C1, 31) * C2;
    }

    private static long second(String key, int at) {
        return Long.rotateLeft(word(key, at + 4) * C2, 33) * C1;
    }

    /** Four code units, little-endian. Units beyond the end count as zero. */
    private static long word(String key, int at) {
        long word = 0;
        for (int i = Math.min(at + 4, key.length()) - 1; i >= at; --i) word = word << 16 | key.charAt(i);
        return word;
    }

    private static long mix(long value) {
        long h = (value ^ value >>> 33) * 0xff51afd7ed558ccdL;
        h = (h ^ h >>> 33) * 0xc4ceb9fe1a85ec53L;
        return h ^ h >>> 33;
    }
}
