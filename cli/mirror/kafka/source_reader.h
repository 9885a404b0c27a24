// SPDX-License-Identifier: Apache-2.0
//
// Reads the committed records of many partitions, without a group, and checks that the source still has the records
// that were copied (docs/internals/decisions/mirror.md#topics-and-registries).
// Thread rule: one thread at a time uses each object, and never an executor, because the calls block.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "cli/mirror/kafka/librdkafka.h"
#include "cli/mirror/kafka/run.h"

namespace millrace::mirror {

class SourceReader {
public:
    // Replaces any earlier order for its partition.
    struct Order {
        std::optional<std::int64_t> from;  // empty: stop reading
        std::uint64_t number = 0;          // comes back with all that is read for this order
    };
    struct Delivery {
        PartitionName partition;
        std::uint64_t order = 0;
        Run run{};
        // Ends the order, after the run. kTruncated: the run's end lies outside `bounds`.
        std::optional<Error> fault{};
        Bounds bounds{};
    };
    struct Deliveries {
        std::vector<Delivery> all;
        std::vector<std::uint32_t> schema_ids;  // some of those that the records seem to begin with
    };

    static Result<std::unique_ptr<SourceReader>> open(const Librdkafka& library, const KafkaSettings& given);
    explicit SourceReader(std::unique_ptr<KafkaClient> client);
    ~SourceReader();

    // Waits briefly for a record, and returns a few MiB at most.
    Deliveries read(const std::map<PartitionName, Order>& orders);

private:
    using Key = std::pair<rd_kafka_topic_t*, std::int32_t>;
    struct Cursor {
        Cursor(Delivery start, std::int64_t from) : next{std::move(start)}, packer{from} {}
        Delivery next;
        RunPacker packer;
        bool has_news = false;
    };

    void obey(const PartitionName& partition, const Order& order, Deliveries& out);
    // Returns the bytes that the message took.
    std::size_t take(Cursor& cursor, const rd_kafka_message_t& message, Deliveries& out);

    std::unique_ptr<KafkaClient> client_;
    RdOwned<rd_kafka_queue_t> queue_;
    std::map<Key, Cursor> cursors_;
    ByteBuffer headers_;
};

// Has a client of its own, so that its reads do not disturb the reader's.
class SourceWitness {
public:
    struct Claim {
        PartitionName partition;
        Anchor last;           // the last record before `end`
        std::int64_t end = 0;  // the source has reached this offset
        bool compacts = false;
    };

    static Result<std::unique_ptr<SourceWitness>> open(const Librdkafka& library, const KafkaSettings& given);
    explicit SourceWitness(std::unique_ptr<KafkaClient> client) : client_{std::move(client)} {}

    // Returns for each claim whether the source agrees with it, or may have dropped its record since.
    std::vector<Result<bool>> confirm(const std::vector<Claim>& claims);

private:
    Result<bool> judge(const Claim& claim, int patience_ms);

    std::unique_ptr<KafkaClient> client_;
};

}  // namespace millrace::mirror
