// SPDX-License-Identifier: Apache-2.0
//
// Keeps scopes, streams and their history in the metadata store (docs/formats/controller-metadata.md). Each change is
// one compare-and-set; the loser of a race rereads and decides again. SettledStore waits out broken connections and
// resolves writes of unknown fate, so a change ends with unknown fate only after a timeout or the end of the session.
// Reads that decide a change use Freshness::kLatest; reads of immutable records do not.
// When the metadata disk is full, new work fails with kNoSpace. Truncations, seals, deletions and workflows in progress
// continue, because they use Purpose::kMakesRoom.
// Thread rule: one executor. Lifetime: the metadata store and the clock outlive it.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/feature_level.h"
#include "common/base/recent.h"
#include "common/metadata/metadata_store.h"
#include "common/metadata/settled_store.h"
#include "common/model/segment_name.h"
#include "common/runtime/permits.h"
#include "controller/store/subscribers.h"
#include "controller/stream/companions.h"
#include "controller/stream/epoch.h"
#include "proto/records/controller.pb.h"

namespace millrace::controller::store {

struct StoredStream {
    records::StreamRecord record;
    metadata::Version version;
    metadata::ChangeId created;                   // distinguishes streams that reuse a name
    std::int32_t last_epoch = stream::kMaxEpoch;  // the highest that the history has room for

    std::int32_t first_epoch() const { return static_cast<std::int32_t>(record.first_epoch()); }
    std::int32_t current_epoch() const { return static_cast<std::int32_t>(record.current().epoch()); }
};

struct StoredReaderGroup {
    records::ReaderGroupRecord record;
    metadata::Version version;
    metadata::ChangeId created;  // distinguishes groups that reuse a name
    metadata::ChangeId changed{};
    bool has_workers = false;
};

struct StoredRetention {
    records::RetentionSetRecord record;
    metadata::Version version;
};

struct StoredWriter {
    std::string path;
    records::WriterMarkRecord record;
    std::optional<metadata::Version> version;  // empty if the writer has no record
    metadata::ChangeId changed{};
};

// One page of a list, and the token for the next page.
struct Page {
    std::vector<std::string> names;
    std::string token;
};

// The node of each container.
using Owners = std::vector<std::uint64_t>;

// See records::TopicsVersion.
struct TopicChanges {
    std::uint64_t version = 0;
    std::int64_t count = 0;
    std::optional<std::vector<std::string>> streams{};
};

inline constexpr std::size_t kPageNames = 1000;
// While this node exists, retention spares the streams that have `failed_over`.
inline constexpr std::string_view kFailoverHold = "/controller/failover";

class StreamStore {
public:
    // A node of a cluster passes the cluster's level. Without one, the store uses all features.
    StreamStore(metadata::MetadataStore& metadata, Clock& clock, FeatureLevel level = all_features)
        : metadata_{metadata, clock}, level_{std::move(level)} {}

    // Whether the records and rules of a feature may be written. The answer can turn true at any time, and never
    // turns back. Another controller may learn it earlier, so code that reads must accept such records at any level.
    bool allows(Feature feature) const { return millrace::allows(level_(), feature); }

    // Initializes an empty store, or checks and upgrades the format of an existing one. kUnsupported: a newer version
    // wrote it.
    Task<Result<void>> open();

    // Whether the tree is known to hold nothing that earlier versions left (records::FormatRecord::tidy).
    Task<Result<bool>> is_tidy();
    // Moves the records of single deleted streams into those of their buckets, and marks the tree as tidy.
    // kClosed: `stopped` has returned true.
    Task<Result<void>> finish_tidying(std::function<bool()> stopped);

    // Returns a proto::Ticket for a client's next change.
    Task<Result<std::uint64_t>> new_ticket();

    // Creates or renews kFailoverHold.
    Task<Result<void>> hold_failovers();
    Task<Result<bool>> holds_failovers();

    // Errors: kAlreadyExists; those of creation_checks().
    Task<Result<void>> create_scope(std::string scope, records::ScopeRecord record, std::uint64_t ticket = 0);
    // `is_marked` learns whether the scope is being deleted. Errors: kNotFound.
    Task<Result<records::ScopeRecord>> scope(std::string scope, bool* is_marked = nullptr);
    // These fail as any creation in the scope, create() and delete_scope() would, and store nothing.
    Task<Result<void>> check_is_live(std::string scope);
    Task<Result<void>> check_is_free(StreamName name);
    Task<Result<void>> check_is_empty(std::string scope);
    // The operations `then` follow in the same transaction.
    // Errors: kNotFound, kFailedPrecondition (the scope is not empty).
    Task<Result<void>> delete_scope(std::string scope, std::uint64_t ticket = 0,
                                    std::vector<metadata::Operation> then = {});
    // Pass an empty `token` first, then the token of the previous page. Pages after the last name are empty.
    Task<Result<Page>> list_scopes(std::string token);
    // Errors: kNotFound if the scope does not exist.
    Task<Result<Page>> list_streams(std::string scope, std::string token);

    // Errors: kNotFound if the stream or its scope does not exist.
    Task<Result<StoredStream>> load(StreamName name);
    // Like load(), for callers that only read. It does not fetch a large record again while that stays the same.
    Task<Result<std::shared_ptr<const StoredStream>>> load_shared(StreamName name);
    // Registers a new stream and the intent to create it. Fills in `record.current`, continuing the segment numbers of
    // a deleted stream of the same name. A ticket in `record` dates the creation.
    // Errors: kNotFound (no such scope), kAlreadyExists; those of creation_checks().
    Task<Result<void>> create(StreamName name, records::StreamRecord record, std::size_t segments);

    // Like create(), for a record that has a topic. Fills in its partitions too, spread over the containers.
    Task<Result<void>> create_topic(StreamName name, records::StreamRecord record, Owners owners);

    // Like create(), for a record that has its first kept epoch already. `origin` is epoch 0.
    Task<Result<void>> create_copy(StreamName name, records::StreamRecord record, stream::Epoch origin);

    // Like create(), for a stream that belongs to `owner`. kVersionMismatch: the owner has changed since `as_read`.
    Task<Result<void>> create_with(StreamName name, records::StreamRecord record, std::size_t segments,
                                   StreamName owner, StoredStream as_read);

    // kNeedless: a new configuration, which takes effect without a workflow.
    enum class Intent : std::uint8_t { kAsItIs, kBegins, kEnds, kNeedless };
    // Replaces `was` with `now`. Errors: kVersionMismatch or kNotFound if the stream has changed since it was read.
    Task<Result<void>> update(StreamName name, StoredStream was, records::StreamRecord now, Intent intent);
    // Like update() with Intent::kBegins. Also fails with kVersionMismatch if the subscribers have changed since
    // version `subscribers`.
    Task<Result<void>> begin_for_subscribers(StreamName name, StoredStream was, records::StreamRecord now,
                                             metadata::Version subscribers);
    // Like update(), but also moves the current epoch into the history. Ends the intent, unless `now` holds a new one.
    Task<Result<void>> advance_epoch(StreamName name, StoredStream was, records::StreamRecord now);

    // Returns the stored record of a past or the current epoch. Errors: kNotFound (the epoch is in the future, or
    // dropped), kUnavailable (it was dropped after `stream` was read).
    Task<Result<std::shared_ptr<const records::EpochRecord>>> epoch_record(StreamName name,
                                                                           std::shared_ptr<const StoredStream> stream,
                                                                           std::int32_t epoch);
    // Returns the epoch with all its segments. Errors: as for epoch_record().
    Task<Result<stream::Epoch>> epoch(StreamName name, std::shared_ptr<const StoredStream> stream, std::int32_t epoch);
    // Drops the oldest kept chunk of epochs, and returns the stream as it is then. Epoch 0 stays, because its segment
    // numbers tell the stream from earlier ones of its name. Errors: as for update().
    // REQUIRES: the current epoch lies in a later chunk.
    Task<Result<StoredStream>> drop_chunk(StreamName name, StoredStream was);

    // Notes the lengths of segments that a truncation is about to delete, so that a reader can tell whether it has
    // missed anything. The oldest notes make way. Errors: as for update().
    Task<Result<void>> note_ends(StreamName name, metadata::ChangeId created, std::map<SegmentId, std::int64_t> ends);
    // Returns nothing if the segment has no such note.
    Task<Result<std::optional<std::int64_t>>> noted_end(StreamName name, SegmentId segment);

    // Removes the history of a stream that is being deleted.
    Task<Result<void>> remove_history(StreamName name, metadata::ChangeId created);
    // Removes the stream and its associated reader group, retires its segment numbers, and ends the intent.
    Task<Result<void>> remove(StreamName name, StoredStream stream);

    // ---- Topics ----

    // Returns the writes since `seen` that have shown, changed, sealed or hidden a topic.
    Task<Result<TopicChanges>> topic_changes(TopicChanges seen);
    // Returns the first id and the length of a block that no other call gets. No id lies below `lowest`.
    Task<Result<std::pair<std::int64_t, std::int64_t>>> take_producer_ids(std::int64_t lowest);
    // Stores the list of a prelude before the record names it. The update that drops the name also removes the list.
    // Errors: as for update().
    Task<Result<void>> write_prelude(StreamName name, StoredStream was, std::vector<records::PreludePageRecord> pages);
    // Use PreludeList.
    Task<Result<records::PreludePageRecord>> prelude_page(StreamName name, std::uint32_t number);

    // ---- Reader groups ----

    // Errors: kNotFound.
    Task<Result<StoredReaderGroup>> reader_group(stream::ReaderGroupName name);
    // Creates a group together with its state stream; see create(). Errors: kNotFound (no such scope), kAlreadyExists
    // (the group or the stream).
    Task<Result<void>> create_reader_group(stream::ReaderGroupName name, records::ReaderGroupRecord record,
                                           records::StreamRecord state);
    // Creates a group for an existing state stream. Errors: kVersionMismatch (the stream has changed), kAlreadyExists.
    Task<Result<void>> adopt_reader_group(stream::ReaderGroupName name, records::ReaderGroupRecord record,
                                          StoredStream state);
    // Errors: kVersionMismatch or kNotFound if the group has changed since it was read.
    Task<Result<void>> update_reader_group(stream::ReaderGroupName name, StoredReaderGroup was,
                                           records::ReaderGroupRecord now,
                                           std::vector<metadata::Operation> together = {});
    Task<Result<void>> remove_reader_group(stream::ReaderGroupName name, StoredReaderGroup was);
    // Sets the function that removes the nodes below a group's own before that goes. `created` identifies the group.
    using RemoveWorkers = std::function<Task<Result<void>>(stream::ReaderGroupName name, metadata::ChangeId created)>;
    void set_remove_workers(RemoveWorkers remove) { remove_workers_ = std::move(remove); }

    // The result is cached until a subscriber changes. To prune deleted groups from a retention set, read the set
    // before calling this. Otherwise the set may name a new group that the result lacks.
    Task<Result<std::shared_ptr<const Subscribers>>> subscribers();

    // ---- Retention ----

    // The list of streams with a retention policy (has_retention) is split into parts of similar size.
    Task<Result<std::vector<std::string>>> retention_parts();
    Task<Result<std::vector<StreamName>>> retention_streams(std::string part);
    // Errors: kNotFound if the stream is not in the retention list.
    Task<Result<StoredRetention>> retention(StreamName name);
    // Errors: kVersionMismatch or kNotFound if the record has changed since it was read.
    Task<Result<void>> update_retention(StreamName name, StoredRetention was, records::RetentionSetRecord now);
    // Returns an empty record if the clock has never been saved.
    Task<Result<records::AgeClockRecord>> age_clock();
    Task<Result<void>> update_age_clock(records::AgeClockRecord now);
    // Returns the latest cut of any stream with a time up to `until_ms`, or an empty record if there is none.
    Task<Result<records::RetentionCutRecord>> latest_retention_cut(std::int64_t until_ms);

    // ---- Writers that report event time ----

    Task<Result<std::vector<StreamName>>> streams_with_writers();
    Task<Result<std::vector<StoredWriter>>> writers(StreamName name);
    Task<Result<StoredWriter>> writer(StreamName name, std::string id);
    // Stores `writer.record`. Returns false if the record has changed since it was read. kFailedPrecondition: too many
    // writers. It refuses to create the record if the stream may have lost a writer since the `ticket`.
    Task<Result<bool>> put_writer(StreamName name, StoredWriter writer, std::uint64_t ticket = 0);
    // Returns false if the record has changed since it was read.
    Task<Result<bool>> remove_writer(StoredWriter writer);
    // Takes the stream out of streams_with_writers(), unless it has a writer.
    Task<Result<void>> unlist_without_writers(StreamName name);

    // Lists the streams that have an unfinished workflow (an intent).
    Task<Result<std::vector<StreamName>>> unfinished();

private:
    friend class BookmarkStore;
    friend class TransactionStore;
    friend class WorkersStore;

    Task<Result<void>> ensure(std::vector<std::string> buckets, Purpose purpose = Purpose::kOrdinary);
    Task<Result<void>> ensure_in_scope(std::vector<std::string> buckets, std::string scope);
    Task<Result<void>> change(std::vector<metadata::Operation> operations, Purpose purpose = Purpose::kOrdinary);
    // A recreated znode restarts its version, so a slow controller's compare-and-set could hit a new stream or group of
    // the same name. The returned check fails once the znode at `path` may no longer be the one that `created`
    // identifies. kNotFound, kVersionMismatch: the znode is already deleted or replaced.
    Task<Result<metadata::Check>> same_node(StreamName name, std::string path, metadata::ChangeId created);
    // Returns a check that fails after the next removal of a stream or group in the name's bucket.
    Task<Result<metadata::Check>> no_removal(StreamName name, Purpose purpose);
    // Returns the operations that fail such checks. They also retire the name's segment numbers, if `next_number` is
    // given. `same` comes from same_node().
    Task<Result<std::vector<metadata::Operation>>> removal(StreamName name, metadata::Check same,
                                                           std::optional<std::uint32_t> next_number);
    // Returns the first segment number for a new stream, and adds the checks that keep it valid to `operations`.
    Task<Result<std::uint32_t>> first_number(StreamName name, std::vector<metadata::Operation>& operations);
    Task<Result<void>> fold_retired(std::string outer, std::string bucket);
    // Like change(), for removals. It also removes those `buckets` that become empty.
    Task<Result<void>> change_and_prune(std::vector<metadata::Operation> operations, std::vector<std::string> buckets);
    Task<Result<void>> remove_chunk(std::string path, metadata::Check same);
    // Reads the root's record into format_, and returns the version of its node.
    Task<Result<metadata::Version>> read_format();
    // Creates the stream with its first epoch, in one transaction with the operations `together`. Those operations need
    // the buckets `scope_buckets`. The nodes `below` are created after the stream's own.
    Task<Result<void>> create_together(StreamName name, records::StreamRecord record, std::size_t segments,
                                       std::vector<metadata::Operation> together,
                                       std::vector<std::string> scope_buckets, Owners owners = Owners(1),
                                       std::vector<metadata::Operation> below = {});
    // Like change(), and adds the stream to topic_changes().
    Task<Result<void>> change_topic(StreamName name, std::vector<metadata::Operation> operations, Purpose purpose);
    Task<Result<void>> remove_prelude(StreamName name, std::vector<metadata::Operation>& operations);
    Task<Result<Page>> list(std::string parent, std::string token);
    // Returns all streams in a list that has one level of buckets.
    Task<Result<std::vector<StreamName>>> listed_streams(std::string list);
    Task<Result<StoredWriter>> writer_at(std::string path, metadata::Freshness freshness);
    // Builds the list of streams with retention by scanning all streams. Idempotent.
    Task<Result<void>> list_retention();
    Task<Result<void>> list_retention(StreamName name);
    // Builds the list of subscribers in the same way.
    Task<Result<void>> list_subscribers();
    Task<Result<void>> list_subscriber(stream::ReaderGroupName name);
    Task<Result<void>> update_with(StreamName name, StoredStream was, records::StreamRecord now, Intent intent,
                                   std::vector<metadata::Operation> operations);

    // Past epochs never change. The key includes the stream's nonce, so a recreated stream never gets its predecessor's
    // epochs.
    using EpochKey = std::pair<std::uint64_t, std::int32_t>;
    static constexpr std::size_t kCachedEntriesMax = 200'000;
    // With the most segments, a record takes about 1 MiB of memory.
    static constexpr std::size_t kLargeStreamSegmentsMax = 100'000;

    Task<Result<metadata::Node>> stream_node(StreamName name);
    Result<StoredStream> to_stream(const StreamName& name, const metadata::Node& node) const;
    struct ParsedStream {
        metadata::ChangeId changed;
        std::shared_ptr<const StoredStream> stream;
    };

    metadata::SettledStore metadata_;
    const FeatureLevel level_;
    RemoveWorkers remove_workers_;
    records::FormatRecord format_;                    // as last read or written
    std::shared_ptr<const Subscribers> subscribers_;  // the cached result; null before the first read
    Permits reading_subscribers_{1};
    Permits changing_topics_{1};
    Recent<EpochKey, std::shared_ptr<const records::EpochRecord>> epochs_{kCachedEntriesMax};  // weighed by segments
    // Clients ask about each segment of a stream, so no answer may cost a pass over all of them.
    Recent<StreamName, ParsedStream> large_streams_{kLargeStreamSegmentsMax};  // weighed by segments
};

}  // namespace millrace::controller::store
