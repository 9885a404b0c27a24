// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import java.util.List;

/**
 * How a topic divides its keys. A Kafka producer that follows this gives a key the same partition as our writers do.
 *
 * @param keys the range of each partition, by its index
 * @param kafkaHash whether our writers choose partitions as Kafka's Java producer does
 */
public record Partitions(List<KeyRange> keys, boolean kafkaHash) {
    /** Describes a topic with Millrace's hash. */
    public Partitions(List<KeyRange> keys) {
        this(keys, false);
    }

    /** Copies the list. */
    public Partitions {
        keys = List.copyOf(keys);
    }

    /** Returns the index of the partition to which our writers send this key. */
    public int of(byte[] key) {
        if (kafkaHash) return RoutingHash.kafkaPartition(key, keys.size());
        double position = RoutingHash.of(key);
        for (int index = 0; index < keys.size(); ++index) {
            KeyRange range = keys.get(index);
            // As in a writer, a key on a bound belongs to the lower range.
            if ((range.low() < position || range.low() == 0) && position <= range.high()) return index;
        }
        throw MillraceException.invalid("the partitions do not cover all keys");
    }
}
