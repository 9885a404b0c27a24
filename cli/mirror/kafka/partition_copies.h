// SPDX-License-Identifier: Apache-2.0
//
// Moves the records of all partitions from the source to their copies
// (docs/internals/decisions/mirror.md#topics-and-registries). A run of records passes three stages: the reader packs
// it, the witness confirms that the source is still the one that was copied, and its partition appends it. After any
// fault, a partition drops its runs and asks the copy for its end.
// Thread rule: the target's executor. Lifetime: the topics outlive it, and close() completes before destruction.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cli/mirror/batch_calls.h"
#include "cli/mirror/kafka/source_reader.h"
#include "cli/mirror/source.h"
#include "common/model/topic_limits.h"
#include "common/runtime/asio/thread_pool.h"
#include "common/runtime/permits.h"
#include "proto/records/copy_calls.pb.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::mirror {

struct TopicCopy;

struct PartitionCopy {
    // The source's bounds, which are no older than the two times.
    struct Sighting {
        Bounds bounds;
        MonotonicTime at;
        std::int64_t wall_ms = 0;
    };

    PartitionCopy(TopicCopy& owner, PartitionName source, SegmentId first)
        : topic{owner}, name{std::move(source)}, segment{first} {}
    // The source may have become another topic during a gap, so the records before one go only if the user agrees.
    bool follows_start(const Context& context) const {
        return context.copies_truncations && (hole <= start || context.accepted.contains(Lack::kRecords));
    }
    bool is_caught_up(const Context& context) const {
        return is_confirmed && newest && end >= newest->bounds.end &&
               (!follows_start(context) || start >= newest->bounds.start);
    }

    TopicCopy& topic;
    const PartitionName name;
    const SegmentId segment;

    // The state of the copy, as its store has last reported it.
    std::int64_t start = 0;
    std::int64_t end = 0;
    std::optional<Note> note;
    std::int64_t start_at_head = 0;  // the controller knows of this start
    std::int64_t hole = 0;           // the newest range that the source dropped unread ends here
    // Where this mirror began an empty copy. It is set until the copy first catches up.
    std::optional<std::int64_t> origin;

    std::optional<Sighting> newest;
    std::optional<Sighting> goal;  // the oldest one that the copy has not reached
    MonotonicTime reached;         // the time of the newest one that it has reached
    std::int64_t complete_ms = 0;  // for the next note
    std::string trouble;           // since the last append that worked
    MonotonicTime trouble_since;

    // These belong to the present order to the reader.
    std::uint64_t order = 0;     // 0 if there is none
    bool is_confirmed = false;   // the witness has compared this partition itself
    std::uint64_t asked_on = 0;  // the count of lost links when the copy was asked for its end
    Run confirmed;               // the end and the last record of all runs that have passed the witness
    MonotonicTime ordered_at;
    std::int64_t doubted_until = 0;  // the controller knows that tombstones before this offset may be missing
    std::int64_t settled_until = 0;  // the copy's settings are newer than the records before this offset
    std::deque<Run> ready;
    std::optional<Error> fault;  // follows the ready runs
    Signal changed;
};

struct TopicCopy {
    bool runs() const { return state == Progress::State::kCopying; }
    bool compacts() const { return to_partition_settings(settings, 0).compacts; }
    // Negative if records do not expire.
    std::int64_t retention_ms() const {
        const TopicLimits all = limits();
        return all.age_ms && all.max_age_ms ? std::min(*all.age_ms, *all.max_age_ms)
                                            : all.age_ms.value_or(all.max_age_ms.value_or(-1));
    }
    TopicLimits limits() const {
        return to_partition_settings(settings, 0).deletes ? limits_in(settings) : TopicLimits{};
    }
    // Takes the skipped ranges from the controller's reply.
    void adopt(const records::Copy& copy);

    std::string name;
    StreamName stream;
    std::uint64_t id = 0;    // of the copy; 0 until it exists
    TopicSettings settings;  // of the source
    // The wall time at which this mirror first saw these settings.
    std::int64_t settings_since_ms = 0;
    MonotonicTime settings_asked_at;
    bool wants_settings = false;  // a partition waits for newer ones
    Progress::State state = Progress::State::kCopying;
    std::string trouble;
    std::uint64_t copied_bytes = 0;
    std::deque<PartitionCopy> partitions;
    std::size_t copied_partitions = 0;  // that the target has; fewer only in a dry run

    bool is_from_kafka = false;
    bool has_other_hash = false;
    std::vector<std::string> left_out;  // settings
    std::uint64_t skipped_offsets = 0;
    std::map<std::int32_t, records::CopySkip> unnoted;  // by partition; they share the next call
    Permits noting{1};

    bool wants_ages = false;   // set until an attempt to copy them has ended
    std::int64_t aged_ms = 0;  // the wall time of the last attempt
    std::string ages_trouble;  // its error
};

// The cause that stops a copy whose source is another topic now.
Error made_anew(const std::string& evidence);

class PartitionCopies {
public:
    using SchemaIds = std::function<void(const std::vector<std::uint32_t>&)>;

    PartitionCopies(Context context, std::unique_ptr<SourceReader> reader, std::unique_ptr<SourceWitness> witness,
                    SchemaIds saw_schemas);

    // Copies the partition for as long as its topic runs. It begins after the first call of note_sighting().
    void start(PartitionCopy& partition);
    void note_sighting(PartitionCopy& partition, const PartitionCopy::Sighting& sighting);
    void stop(TopicCopy& topic, Progress::State state, std::string cause);
    // Compares each of the partitions with the source, and stops the topics that differ.
    Task<Result<void>> confirm(std::vector<PartitionCopy*> partitions);
    // Whether the source has records that a finished copy never got. `segments` name the copy's partitions.
    Task<Result<bool>> lacks_records(const TopicCopy& topic, std::vector<SegmentId> segments,
                                     std::map<PartitionName, Bounds> source);

    std::int64_t wall_ms() const;
    Task<void> close();

private:
    struct Held {
        PartitionCopy* partition;
        SourceReader::Delivery delivery;
    };

    Task<void> read_all();
    void hold(PartitionCopy& partition, SourceReader::Delivery delivery);
    Task<void> confirm_held();
    // Returns the error for each topic that the witness could not compare.
    Task<std::map<const TopicCopy*, Error>> ask_witness(std::vector<PartitionCopy*> partitions);
    void release(Held held);
    void free(const Run& run);

    Task<void> keep_following(PartitionCopy& partition);
    // Both succeed only when the copy is to end.
    Task<Result<void>> follow(PartitionCopy& partition);
    Task<Result<void>> append_ready(PartitionCopy& partition);
    // Waits until the copy has settings that the source had at that time or later.
    Task<void> wait_for_settings(PartitionCopy& partition, MonotonicTime oldest);
    // Stores the range in the controller, before the copy passes it.
    Task<Result<void>> note_skip(PartitionCopy& partition, std::int64_t begin, std::int64_t end, bool is_cleaned);
    // Notes that the backlog may lack tombstones, unless another mirror has kept the copy complete.
    Task<Result<void>> doubt_backlog(PartitionCopy& partition, std::int64_t end, std::int64_t life_ms);
    Task<Result<bool>> call(PartitionCopy& partition, wire::CopyBatches request);
    Task<Result<bool>> ask_target(PartitionCopy& partition);
    void give_order(PartitionCopy& partition, std::optional<std::int64_t> from);
    bool is_wanted(const PartitionCopy& partition) const { return partition.topic.runs() && !gate_.closed(); }
    Clock& clock() const { return context_.target.runtime.clock; }

    const Context context_;
    const SchemaIds saw_schemas_;
    std::unique_ptr<SourceReader> reader_;
    std::unique_ptr<SourceWitness> witness_;
    ThreadPool reader_thread_{"mirror-read", 1};
    ThreadPool witness_thread_{"mirror-check", 1};
    BatchCalls calls_{context_.target};

    std::map<PartitionName, PartitionCopy*> partitions_;
    std::map<PartitionName, SourceReader::Order> orders_;  // that the reader has not got yet
    std::uint64_t last_order_ = 0;
    std::vector<Held> held_;
    std::size_t held_bytes_ = 0;
    std::size_t buffered_bytes_ = 0;  // of all runs that are held, ready or being appended
    Signal freed_;
    Signal held_more_;
    Gate gate_;
};

}  // namespace millrace::mirror
