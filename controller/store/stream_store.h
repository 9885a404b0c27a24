// SPDX-License-Identifier: Apache-2.0
//
// Scopes, streams and their history in the metadata store (docs/formats/controller-metadata.md). Each
// change is one compare-and-set: the loser reads again and decides again. Broken connections to the metadata are waited
// for and writes of unknown fate settled (SettledStore); a change ends with unknown fate only when that took too long
// or the session ended. What decides a change is read with Freshness::kLatest, what never changes is not. When the disk
// of the metadata is full, nothing new begins (kNoSpace). Truncations, seals and deletions go on, and so does what had
// begun before: all that is Purpose::kMakesRoom. Thread rule: one executor. Lifetime: the metadata store and the clock
// outlive it.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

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
    metadata::ChangeId created;  // no other stream of this name ever has it
};

struct StoredReaderGroup {
    records::ReaderGroupRecord record;
    metadata::Version version;
    metadata::ChangeId created;  // no other group ever has it
};

struct StoredRetention {
    records::RetentionSetRecord record;
    metadata::Version version;
};

struct StoredWriter {
    std::string path;
    records::WriterMarkRecord record;
    std::optional<metadata::Version> version;  // empty: the writer has no record
};

// Part of a list, and where the next part begins.
struct Page {
    std::vector<std::string> names;
    std::string token;
};

inline constexpr std::size_t kPageNames = 1000;

class StreamStore {
public:
    StreamStore(metadata::MetadataStore& metadata, Clock& clock) : metadata_{metadata, clock} {}

    // Lays out an empty store; checks the format of one in use, and brings an older one up to date. kUnsupported: a
    // newer version wrote it.
    Task<Result<void>> open();

    // kAlreadyExists.
    Task<Result<void>> create_scope(std::string scope, records::ScopeRecord record);
    // kNotFound.
    Task<Result<records::ScopeRecord>> scope(std::string scope);
    // kNotFound; kFailedPrecondition: something is in it.
    Task<Result<void>> delete_scope(std::string scope);
    // `token`: empty at first, then of the page before. Behind the last name every page is empty.
    Task<Result<Page>> list_scopes(std::string token);
    // kNotFound: no such scope.
    Task<Result<Page>> list_streams(std::string scope, std::string token);

    // kNotFound: no such stream, or scope.
    Task<Result<StoredStream>> load(StreamName name);
    // Registers a stream that is being created, and the intent to create it. Its numbers continue
    // those of a deleted stream of the name: `record.current` is made here.
    // kNotFound: no such scope; kAlreadyExists.
    Task<Result<void>> create(StreamName name, records::StreamRecord record, std::size_t segments);

    // As create, of a stream that belongs to `owner`, if that is still the same. kVersionMismatch.
    Task<Result<void>> create_with(StreamName name, records::StreamRecord record, std::size_t segments,
                                   StreamName owner, StoredStream as_read);

    enum class Intent : std::uint8_t { kAsItIs, kBegins, kEnds };
    // Replaces `was` by `now`. kVersionMismatch, kNotFound: it changed meanwhile.
    Task<Result<void>> update(StreamName name, StoredStream was, records::StreamRecord now, Intent intent);
    // As update with Intent::kBegins, and kVersionMismatch, too, when the subscribers changed since `subscribers`.
    Task<Result<void>> begin_for_subscribers(StreamName name, StoredStream was, records::StreamRecord now,
                                             metadata::Version subscribers);
    // As update, and puts the epoch that was current into the history. The intent ends unless `now` has another.
    Task<Result<void>> advance_epoch(StreamName name, StoredStream was, records::StreamRecord now);

    // Of an epoch up to the current one, as it was stored. kNotFound.
    Task<Result<std::shared_ptr<const records::EpochRecord>>> epoch_record(StreamName name,
                                                                           std::shared_ptr<const StoredStream> stream,
                                                                           std::int32_t epoch);
    // In full. kNotFound: the stream never had it.
    Task<Result<stream::Epoch>> epoch(StreamName name, std::shared_ptr<const StoredStream> stream, std::int32_t epoch);

    // Removes the history of a stream that is being deleted.
    Task<Result<void>> remove_history(StreamName name, metadata::ChangeId created);
    // Removes the stream itself, and the reader group that goes with it, and remembers its numbers; ends the intent.
    Task<Result<void>> remove(StreamName name, StoredStream stream);

    // ---- Reader groups ----

    // kNotFound.
    Task<Result<StoredReaderGroup>> reader_group(stream::ReaderGroupName name);
    // Makes a group together with the stream for its state, as create does. kNotFound: no such scope; kAlreadyExists:
    // one of them is there.
    Task<Result<void>> create_reader_group(stream::ReaderGroupName name, records::ReaderGroupRecord record,
                                           records::StreamRecord state);
    // Makes a group whose stream is there already, if that is still the same. kVersionMismatch, kAlreadyExists.
    Task<Result<void>> adopt_reader_group(stream::ReaderGroupName name, records::ReaderGroupRecord record,
                                          StoredStream state);
    // kVersionMismatch, kNotFound: it changed meanwhile.
    Task<Result<void>> update_reader_group(stream::ReaderGroupName name, StoredReaderGroup was,
                                           records::ReaderGroupRecord now);
    Task<Result<void>> remove_reader_group(stream::ReaderGroupName name, StoredReaderGroup was);

    // Read again only when one of them changed. Whoever drops what a retention set says of groups that are gone reads
    // the set first: it may have been written for a group that came meanwhile.
    Task<Result<std::shared_ptr<const Subscribers>>> subscribers();

    // ---- Retention ----

    // The list of streams that are truncated by their policy (has_retention) comes in parts, about as long as each
    // other.
    Task<Result<std::vector<std::string>>> retention_parts();
    Task<Result<std::vector<StreamName>>> retention_streams(std::string part);
    // kNotFound: the stream is not in the list.
    Task<Result<StoredRetention>> retention(StreamName name);
    // kVersionMismatch, kNotFound: it changed meanwhile.
    Task<Result<void>> update_retention(StreamName name, StoredRetention was, records::RetentionSetRecord now);
    // Empty: it was not recorded yet.
    Task<Result<records::AgeClockRecord>> age_clock();
    Task<Result<void>> update_age_clock(records::AgeClockRecord now);
    // Of all streams, with a time up to `until_ms`. Empty: there is none.
    Task<Result<records::RetentionCutRecord>> latest_retention_cut(std::int64_t until_ms);

    // ---- Writers that note their time ----

    Task<Result<std::vector<StreamName>>> streams_with_writers();
    Task<Result<std::vector<StoredWriter>>> writers(StreamName name);
    Task<Result<StoredWriter>> writer(StreamName name, std::string id);
    // Stores `writer.record`. False: the record has changed since it was read. kFailedPrecondition: too many writers.
    Task<Result<bool>> put_writer(StreamName name, StoredWriter writer);
    // False: the record has changed since it was read.
    Task<Result<bool>> remove_writer(StoredWriter writer);
    // Takes the stream out of streams_with_writers(), unless it has a writer.
    Task<Result<void>> unlist_without_writers(StreamName name);

    // Streams with an intent.
    Task<Result<std::vector<StreamName>>> unfinished();

private:
    friend class TransactionStore;

    Task<Result<void>> ensure(std::vector<std::string> buckets, Purpose purpose = Purpose::kOrdinary);
    Task<Result<void>> ensure_in_scope(std::vector<std::string> buckets, std::string scope);
    Task<Result<void>> change(std::vector<metadata::Operation> operations, Purpose purpose = Purpose::kOrdinary);
    // A znode's version starts again when the znode is made again, so a slow controller's compare-and-set could hit a
    // new stream or group of the same name. The returned check fails once the znode at `path` may be another one than
    // that made by `created`. kNotFound, kVersionMismatch: it is gone or another one already.
    Task<Result<metadata::Check>> same_node(StreamName name, std::string path, metadata::ChangeId created);
    // Gives the stream its first epoch and makes it in one transaction with `together`, which needs `scope_buckets`.
    Task<Result<void>> create_together(StreamName name, records::StreamRecord record, std::size_t segments,
                                       std::vector<metadata::Operation> together,
                                       std::vector<std::string> scope_buckets);
    Task<Result<Page>> list(std::string parent, std::string token);
    // All entries of a list of streams with one level of buckets.
    Task<Result<std::vector<StreamName>>> listed_streams(std::string list);
    Task<Result<StoredWriter>> writer_at(std::string path, metadata::Freshness freshness);
    // Makes the list of streams with retention from all streams there are. May be repeated.
    Task<Result<void>> list_retention();
    Task<Result<void>> list_retention(StreamName name);
    // The same of the list of subscribers.
    Task<Result<void>> list_subscribers();
    Task<Result<void>> list_subscriber(stream::ReaderGroupName name);
    Task<Result<void>> update_with(StreamName name, StoredStream was, records::StreamRecord now, Intent intent,
                                   std::vector<metadata::Operation> operations);

    // Past epochs never change. The key has the stream's nonce, so a new stream of the same name
    // finds nothing of the old.
    using EpochKey = std::pair<std::uint64_t, std::int32_t>;
    struct CachedEpoch {
        EpochKey key;
        std::shared_ptr<const records::EpochRecord> record;
    };
    std::shared_ptr<const records::EpochRecord> cached(const EpochKey& key);
    void remember(const EpochKey& key, std::shared_ptr<const records::EpochRecord> record);

    metadata::SettledStore metadata_;
    std::shared_ptr<const Subscribers> subscribers_;  // as read last, if ever
    Permits reading_subscribers_{1};
    std::list<CachedEpoch> epochs_;  // most recently used first
    std::map<EpochKey, std::list<CachedEpoch>::iterator> epochs_by_key_;
    std::size_t cached_entries_ = 0;  // segments named in all of them
};

}  // namespace millrace::controller::store
