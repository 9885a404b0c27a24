// SPDX-License-Identifier: Apache-2.0
//
// For tests: a TopicRig whose partition has any segments, with Kafka's producers and consumers.
#pragma once

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "segmentstore/topics/pieces.h"
#include "segmentstore/topics/testing/topic_rig.h"

namespace millrace::topics {

// A consumer's view of one answer. The end of a transaction appears as a record with the key "end".
struct Polled {
    TestRecords records;
    std::size_t batches = 0;
    std::int64_t next_offset = -1;
};

inline TestRecord end_record(bool commits, std::int64_t offset) {
    return {.key = "end", .value = commits ? "commit" : "abort", .offset = offset};
}

// Drops the batches of aborted transactions as Kafka's consumers do.
inline Result<Polled> poll(const Fetched& fetched) {
    ByteBuffer all;
    for (const Bytes& piece : fetched.pieces) all.append(piece);
    Polled polled;
    std::set<std::int64_t> aborting;
    auto aborted = fetched.aborted.begin();
    for (ByteView rest = all.view(); !rest.empty(); ++polled.batches) {
        MR_TRY(const kafka::BatchHeader header, kafka::read_batch_header(rest));
        MR_TRY(Consumed batch, consume({Bytes{nullptr, rest.first(std::min(header.size, rest.size()))}}));
        rest = rest.subspan(header.size);
        if (header.base_offset < polled.next_offset) return Error{ErrorCode::kCorrupt, "two batches overlap"};
        polled.next_offset = batch.next_offset;
        for (; aborted != fetched.aborted.end() && aborted->first_offset < polled.next_offset; ++aborted)
            aborting.insert(aborted->producer);
        if (kafka::is_gap_marker(header)) continue;
        if (header.control) {
            const bool commits = batch.records.at(0).key == std::string("\0\0\0\1", 4);
            if (!commits) aborting.erase(header.producer_id);
            polled.records.push_back(end_record(commits, header.base_offset));
        } else if (!header.transactional || !aborting.contains(header.producer_id)) {
            std::ranges::move(batch.records, std::back_inserter(polled.records));
        }
    }
    return polled;
}

class ElasticRig : public TopicRig {
public:
    using TopicRig::TopicRig;

    static std::string name_of(std::int32_t number, std::int32_t epoch) {
        return segment_name({"shop", "orders"}, SegmentId::of(number, StreamEpoch{epoch}));
    }
    container::Outcome create(const std::string& name, KeyRange segment_keys,
                              const container::ScalePolicy& policy = {}) {
        PartitionSpec spec = test_partition(settings);
        spec.keys = keys;
        spec.segment_keys = segment_keys;
        find(name);
        return container->topics().create_in_partition(name, policy, spec);
    }
    // Opens the container, and divides the partition evenly.
    void start_with(std::int32_t segments) {
        open();
        for (std::int32_t number = 0; number < segments; ++number)
            commit(create(name_of(number, 0), {1.0 * number / segments, 1.0 * (number + 1) / segments}));
    }
    // Also finds a shelved segment.
    SegmentHandle find(const std::string& name) {
        while (container->must_recall(name, {})) world.run([&] { return container->recall(name, {}); }).value();
        return container->find(name);
    }
    const container::Partition& partition() const { return *container->partitions().find(kName); }

    // `header` gives the compression and the producer.
    static container::CheckedBatch batch_of(const TestRecords& records, const kafka::BatchHeader& header) {
        container::CheckedBatch batch = as_batch(records, header.compression);
        ByteBuffer bytes;
        bytes.append(batch.bytes);
        kafka::BatchHeader named = kafka::read_batch_header(bytes.view()).value();
        named.transactional = header.transactional;
        named.producer_id = header.producer_id;
        named.producer_epoch = header.producer_epoch;
        named.base_sequence = header.base_sequence;
        kafka::write_batch_header(named, bytes.view().subspan(kafka::kBatchHeaderBytes), bytes.mutable_view());
        batch.bytes = Bytes{std::move(bytes)};
        return batch;
    }
    // Takes the steps that the Kafka port takes.
    container::ProduceOutcome offer(container::CheckedBatch batch, double keyless_position = 0) {
        if (layout_) divide(batch, layout_, keyless_position, decompressor_).value();
        container::ProduceOutcome outcome = container->topics().produce(kName, batch);
        if (outcome.status == container::Status::kNotDivided) {
            divide(batch, outcome.layout, keyless_position, decompressor_).value();
            outcome = container->topics().produce(kName, batch);
        }
        if (outcome.layout) layout_ = outcome.layout;
        return outcome;
    }

    Fetched fetch_with(const FetchRequest& request) {
        return world.run([&] { return fetching(request); });
    }
    container::ReadOutcome read_in(const std::string& name, std::int64_t position, std::size_t length) {
        const SegmentHandle segment = find(name);
        const container::ReadOutcome read = events.read_now(*container, segment, EventPosition{position}, length);
        if (read.status != container::ReadStatus::kNotCached) return read;
        return world.run([&] { return events.read_back(container, segment, EventPosition{position}, length); });
    }
    // Takes the steps that the data port takes.
    void truncate_in(const std::string& name, std::int64_t position) {
        const SegmentHandle segment = find(name);
        container::TruncateOutcome outcome = container->truncate(name, position);
        if (outcome.status == container::Status::kNotLocated) {
            const TopicCut cut =
                world.run([&] { return find_cut(*container, segment, EventPosition{position}); }).value();
            outcome = container->topics().truncate_topic(*segment, cut);
        }
        commit(outcome);
    }

    KeyRange keys;  // of the partition
    PartitionSettings settings;

private:
    std::shared_ptr<const container::Layout> layout_;
    kafka::Decompressor decompressor_;
};

struct CountedWakes final : container::WaitingReader {
    void on_readable() override { ++wakes; }
    int wakes = 0;
};

}  // namespace millrace::topics
