// SPDX-License-Identifier: Apache-2.0
package io.millrace;

import io.millrace.proto.Pb;
import io.millrace.proto.TopicCalls;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;

/**
 * Tells a writer whether its stream is a topic, and where the keys go.
 *
 * @param changing the stream is getting partitions, so the writer must ask again
 * @param converts the stream is about to become a topic
 * @param epoch the segments of this epoch and all later ones follow these partitions
 * @param partitions empty unless the topic has Kafka's hash
 */
record TopicKeys(boolean isTopic, boolean changing, boolean converts, int epoch, List<KeyRange> partitions) {
    static final TopicKeys PLAIN = new TopicKeys(false, false, false, 0, List.of());
    /** For a writer that refuses every event anyway. */
    static final TopicKeys ANY_TOPIC = new TopicKeys(true, false, false, 0, List.of());

    static TopicKeys of(Pb.StreamConfig config) {
        boolean isTopic = !config.getTopicName().isEmpty();
        boolean converts = !config.getComingTopicName().isEmpty();
        TopicCalls.TopicRouting routing;
        try {
            routing = TopicCalls.TopicRouting.parseFrom(config.getTopicRouting());
        } catch (IOException malformed) {
            throw Wire.malformed("a malformed configuration");
        }
        List<KeyRange> partitions = new ArrayList<>();
        for (int i = 1; i < routing.getBoundsCount(); i += 2) {
            partitions.add(new KeyRange(routing.getBounds(i - 1), routing.getBounds(i)));
        }
        return new TopicKeys(isTopic, routing.getChanging(), converts, routing.getEpoch(), partitions);
    }

    /** Puts "MRKH" into a writer's id, which tells the store that the writer follows a topic's hash. */
    static UUID withHashTag(UUID id) {
        return new UUID((id.getMostSignificantBits() & ~0xffffffffL) | 0x4d524b48L, id.getLeastSignificantBits());
    }

    boolean hasKafkaHash() {
        return !partitions.isEmpty();
    }

    /** Only with Kafka's hash: folds the key's position into its partition, as docs/protocol/routing.md defines. */
    double positionOf(byte[] key) {
        KeyRange keys = partitions.get(RoutingHash.kafkaPartition(key, partitions.size()));
        double position = RoutingHash.of(key);
        if (position < keys.low() || position >= keys.high()) {
            double width = keys.high() - keys.low();
            double rest = (position - keys.low()) % width;
            position = keys.low() + (rest < 0 ? rest + width : rest);
        }
        return Math.max(Math.min(position, Math.nextDown(keys.high())), Math.nextUp(keys.low()));
    }
}
