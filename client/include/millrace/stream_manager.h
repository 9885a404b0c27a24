// SPDX-License-Identifier: Apache-2.0
//
// Manages scopes and streams: create, inspect, configure, scale, truncate, seal and delete. Every call blocks for at
// most the client's connect_timeout plus the two minutes that a controller allows a workflow. A rejected call has no
// effect. After kUnavailable or kTimedOut, the error's fate says whether the call may have taken effect. Every call is
// safe to retry: if the work is already done, the call succeeds or returns an error that says so.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/model/key_range.h"
#include "common/model/segment_name.h"
#include "millrace/event_reader.h"
#include "millrace/stream_config.h"

namespace millrace {

struct SegmentDescription {
    SegmentId id;
    KeyRange range;
    std::int64_t start_offset = 0;
    std::int64_t length = 0;  // the end offset: appended bytes, framing included
};

struct PartitionDescription {
    SegmentId first_segment;
    KeyRange range;
    // Kafka's offsets of the first readable record, and of the next one. Empty if the partition's store did not answer.
    std::optional<std::int64_t> start_offset{};
    std::optional<std::int64_t> end_offset{};
    // So many of its offsets count the bytes from before the stream became a topic, and not records.
    std::int64_t prelude_bytes = 0;
};

// The effect of giving a stream partitions.
struct PartitionChange {
    std::int32_t partitions_before = 0;  // 0: the stream was no topic
    // The number of containers, and so at most of cores, that take its events.
    std::int32_t containers_before = 0;
    std::int32_t containers = 0;
};

struct TopicDescription {
    std::string name;                                // the stream's name has '.' for each '_' of this one
    std::vector<PartitionDescription> partitions{};  // by their numbers
    std::map<std::string, std::string> settings{};   // those that were given
    bool scale_waits = false;                        // a scale waits for a transaction of a Kafka producer
    bool kafka_hash = false;                         // see TopicConfig
};

struct StreamDescription {
    std::vector<SegmentDescription> segments;  // current segments, sorted by range; empty when sealed
    StreamEpoch epoch;                         // the newest epoch of any current segment
    bool sealed = false;
    StreamConfig config;
    std::optional<TopicDescription> topic{};
};

struct StreamStorage {
    std::int64_t live_bytes = 0;  // the events that the stream keeps, in all epochs, framing included
    // The streams of a container share its objects in long-term storage, so the server counts dead bytes only for whole
    // containers. These figures cover the containers that hold the stream's segments. They are all 0 for a user
    // without READ on `prn::/`.
    std::int64_t containers = 0;
    std::int64_t container_live_bytes = 0;
    std::int64_t container_dead_bytes = 0;    // deleted or truncated, and not freed yet
    std::int64_t container_stored_bytes = 0;  // the space that both take after compression
};

struct EpochSegment {
    SegmentId id;
    KeyRange range;
    bool operator==(const EpochSegment&) const = default;
};

// The period of a stream's life between two scaling operations.
struct EpochDescription {
    StreamEpoch epoch;
    std::vector<EpochSegment> segments;  // sorted by range; they cover the key space without gaps or overlaps
    bool operator==(const EpochDescription&) const = default;
};

class StreamManager {
public:
    virtual ~StreamManager() = default;

    // Returns true if this call created the scope, false if it already existed. kInvalidArgument: illegal name.
    // A create never returns true for another call's scope, stream or table. After a lost reply it can return false for
    // its own, but only with Pravega.
    virtual Result<bool> create_scope(const std::string& scope) = 0;
    virtual Result<std::vector<std::string>> list_scopes() = 0;  // sorted
    // Errors: kNotFound, kFailedPrecondition (the scope is not empty).
    virtual Result<void> delete_scope(const std::string& scope) = 0;

    // Returns true if this call created the stream, false if it already existed (it keeps its configuration).
    // kNotFound: no such scope.
    virtual Result<bool> create_stream(const StreamName& stream, const StreamConfig& config) = 0;
    // Returns sorted names, without the internal streams of clients and controllers (_...).
    virtual Result<std::vector<std::string>> list_streams(const std::string& scope) = 0;
    virtual Result<StreamDescription> describe(const StreamName& stream) = 0;
    // Returns the newest epochs that the controller still knows, oldest first. Makes one controller call per epoch.
    virtual Result<std::vector<EpochDescription>> epochs(
        const StreamName& stream, std::size_t at_most = std::numeric_limits<std::size_t>::max()) = 0;
    virtual Result<StreamConfig> configuration(const StreamName& stream) = 0;
    // Replaces the configuration, but preserves extra fields that other clients have set (tags). The segments change
    // only with min_segments or the kind of scaling: to at least min_segments, and with kHand to exactly that number.
    // Errors: kSealed, kInvalidArgument, kFailedPrecondition (another change is in progress).
    virtual Result<void> update_configuration(const StreamName& stream, const StreamConfig& config) = 0;

    // Replaces `sealed` by segments with `ranges`, which must cover exactly the same keys; completes
    // when the new epoch is current. kFailedPrecondition: a segment is not current, or a merge below
    // min_segments. kInvalidArgument: the ranges do not fit.
    virtual Result<void> scale(const StreamName& stream, const std::vector<SegmentId>& sealed,
                               const std::vector<KeyRange>& ranges) = 0;
    // Permanently deletes every event before `begin`, which may come from a reader or from tail(). Readers that have
    // not reached `begin` get kTruncated.
    // Errors: kSealed; kFailedPrecondition if another truncation is in progress, or if `begin` is before the head,
    // beyond the end, inside an event, unreachable for any reader, or from an earlier stream of this name.
    virtual Result<void> truncate(const StreamName& stream, const Position& begin) = 0;
    // Makes the stream read-only. Sealing a sealed stream succeeds.
    virtual Result<void> seal(const StreamName& stream) = 0;
    // Deletes the stream. kFailedPrecondition: the stream is not sealed.
    virtual Result<void> remove(const StreamName& stream) = 0;

    // head() is the position of the oldest remaining event; tail() is the end of everything written so far.
    virtual Result<Position> head(const StreamName& stream) = 0;
    virtual Result<Position> tail(const StreamName& stream) = 0;
    // Returns the position of a time on the server's clock. Every event stored at or after `time` lies after the
    // position. Some older events may too: a few seconds of them for recent data, and more where the index has thinned
    // out. A time before the oldest remaining event gives the head, and a time in the future gives the tail.
    virtual Result<Position> position_at(const StreamName& stream, std::chrono::system_clock::time_point time) = 0;
    // Asks every segment that the stream keeps. kUnsupported: the server is older, or not Millrace.
    virtual Result<StreamStorage> storage(const StreamName& stream) = 0;

    // Deletes the scope with all its streams, reader groups and tables. Succeeds if the scope does not exist. Once the
    // deletion has begun, the server finishes it, even if this call times out.
    virtual Result<void> delete_scope_recursive(const std::string& scope) = 0;

    // Returns true if this call created the topic, false if it already existed. Its name may have '_'; all other calls
    // take its stream's name, which has '.' instead. Errors: kNotFound (no such scope); kFailedPrecondition (another
    // stream or topic has that stream's name); kUnsupported (the server has no topics).
    virtual Result<bool> create_topic(const std::string& scope, const std::string& topic,
                                      const TopicConfig& config) = 0;
    // Returns the exact name of the topic that the stream is, or an empty name for another stream.
    virtual Result<std::string> topic_name(const StreamName& stream) = 0;
    // Changes all of these settings, or none. kFailedPrecondition: the stream is sealed, or no topic.
    virtual Result<void> change_topic_settings(const StreamName& stream, const TopicSettingChanges& changes) = 0;
    // Makes the stream a topic with its whole history, or gives a topic more partitions. Neither can be undone.
    // With `only_plan`, nothing changes. Errors: kInvalidArgument (the topic has more); kFailedPrecondition (so many do
    // not fit the stream, it is compacted and has records, or it has open transactions for 30 seconds).
    virtual Result<PartitionChange> set_partitions(const StreamName& stream, std::int32_t partitions,
                                                   bool only_plan = false) = 0;
    // Like StreamName::parse(), but also takes a topic's own name, such as "kafka/web_orders". Only a name with '_'
    // costs a call. kInvalidArgument: no topic has exactly that name.
    virtual Result<StreamName> resolve(const std::string& name) = 0;
    // Like update_configuration(), but keeps whatever `change` leaves alone, even if others update it at the same time.
    virtual Result<void> change_configuration(const StreamName& stream, const ConfigChange& change) = 0;
};

}  // namespace millrace
