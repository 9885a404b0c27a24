// SPDX-License-Identifier: Apache-2.0
#include "controller/store/stream_store.h"

#include <algorithm>

#include "common/base/error_reasons.h"
#include "common/metadata/tree_rules.h"
#include "common/runtime/mutant.h"
#include "controller/store/buckets.h"
#include "controller/store/paths.h"
#include "controller/store/records.h"
#include "controller/store/tickets.h"
#include "controller/store/topics.h"
#include "controller/store/values.h"

namespace millrace::controller::store {

namespace {

using metadata::Check;
using metadata::Create;
using metadata::Freshness;
using metadata::Operation;
using metadata::Remove;
using metadata::Set;

constexpr std::uint32_t kFormatVersion = 4;
// Version 3 keeps all epochs, and a record for each deleted stream.
constexpr std::uint32_t kThirdFormatVersion = 3;
// Version 2 lacks the list of subscribers.
constexpr std::uint32_t kSecondFormatVersion = 2;
// Version 1 also lacks the list of streams with retention.
constexpr std::uint32_t kFirstFormatVersion = 1;

// Keeps the list of streams with retention consistent with the stream's record.
void follow_retention(std::vector<Operation>& operations, const StreamName& name, bool was_listed,
                      const records::StreamRecord& now) {
    const bool listed = has_retention(now);
    if (listed == was_listed) return;
    std::string node = retention_path(name).node;
    if (listed) {
        operations.emplace_back(Create{std::move(node), stored(no_cuts(now))});
    } else {
        operations.emplace_back(Remove{std::move(node)});
    }
}

// A roll brings old segment numbers back. It finishes commits that were already acknowledged, so it may use the disk
// reserve.
bool is_roll(const records::StreamRecord& record) {
    return !record.scale().created().empty() &&
           std::ranges::any_of(record.current().segments(), [&](const auto& segment) {
               return segment.number() > record.scale().created(0).number();
           });
}

}  // namespace

// Creates missing buckets. Buckets are created on demand and rarely go, so callers try their change first, and call
// this and retry only if a bucket was missing.
Task<Result<void>> StreamStore::ensure(std::vector<std::string> buckets, Purpose purpose) {
    return make_buckets(metadata_, std::move(buckets), purpose);
}

// Like ensure(), but reports a missing scope.
Task<Result<void>> StreamStore::ensure_in_scope(std::vector<std::string> buckets, std::string scope) {
    Result<void> made = co_await ensure(std::move(buckets));
    if (!made && made.error().is(ErrorCode::kNotFound))
        co_return Error{ErrorCode::kNotFound, "no scope '" + scope + "'"};
    co_return made;
}

// Applies the operations atomically and at most once. For failures, see SettledStore.
Task<Result<void>> StreamStore::change(std::vector<Operation> operations, Purpose purpose) {
    MR_CO_TRY_VOID(co_await metadata_.multi(std::move(operations), purpose));
    co_return ok();
}

Task<Result<void>> StreamStore::change_and_prune(std::vector<Operation> operations, std::vector<std::string> buckets) {
    std::vector<Operation> pruning = operations;
    for (std::string& bucket : buckets) {
        MR_CO_TRY(const std::optional<metadata::Stat> stat, co_await metadata_.stat(bucket));
        const auto leaves = [&bucket](const Operation& one) {
            return std::holds_alternative<Remove>(one) && metadata::parent_of(path_of(one)) == bucket;
        };
        if (stat && stat->children == std::ranges::count_if(operations, leaves))
            pruning.emplace_back(Remove{std::move(bucket)});
    }
    if (pruning.size() > operations.size()) {
        Result<void> pruned = co_await change(std::move(pruning), Purpose::kMakesRoom);
        // A bucket may have gained an entry meanwhile.
        if (pruned || !pruned.error().is(ErrorCode::kFailedPrecondition)) co_return pruned;
    }
    co_return co_await change(std::move(operations), Purpose::kMakesRoom);
}

// ---- The format ----

Task<Result<metadata::Version>> StreamStore::read_format() {
    const std::string root{kRoot};
    MR_CO_TRY(const metadata::Node node, co_await metadata_.get(root, Freshness::kLatest));
    records::FormatRecord format;
    if (!format.ParseFromString(node.value)) {
        co_return Error{ErrorCode::kCorrupt, kRecordAt + root + " cannot be read"};
    }
    if (format.version() < kFirstFormatVersion || format.version() > kFormatVersion) {
        co_return Error{ErrorCode::kUnsupported, "the controller's metadata has format " +
                                                     std::to_string(format.version()) + kVersionKnows +
                                                     std::to_string(kFormatVersion)};
    }
    format_ = std::move(format);
    co_return node.stat.version;
}

Task<Result<void>> StreamStore::open() {
    const std::string root{kRoot};
    records::FormatRecord wanted;
    wanted.set_version(kFormatVersion);
    Result<metadata::Version> found = co_await read_format();
    if (!found && found.error().is(ErrorCode::kNotFound)) {
        records::FormatRecord fresh = wanted;
        fresh.set_tidy(true);
        const Result<metadata::ChangeId> created = co_await metadata_.create(root, fresh.SerializeAsString());
        if (!created && !created.error().is(ErrorCode::kAlreadyExists)) co_return created.error();
        found = co_await read_format();
    }
    MR_CO_TRY_VOID(found);
    const std::uint32_t version = format_.version();
    // Metadata from an older version must open even on a full disk, or users could not delete anything to free space.
    for (const std::string_view path : {kScopes, kIntents, kRetired, kRetention, kSubscribers}) {
        MR_CO_TRY_VOID(co_await ensure({std::string{path}}, Purpose::kMakesRoom));
    }
    if (version >= wanted.version()) co_return ok();
    if (version < kSecondFormatVersion) MR_CO_TRY_VOID(co_await list_retention());
    if (version < kThirdFormatVersion) MR_CO_TRY_VOID(co_await list_subscribers());
    std::vector<Operation> operations;
    operations.emplace_back(Set{root, wanted.SerializeAsString(), *found});
    const Result<void> upgraded = co_await change(std::move(operations), Purpose::kMakesRoom);
    // After an import or an upgrade, all controllers of the cluster raise the format at once.
    if (!upgraded && upgraded.error().is(ErrorCode::kVersionMismatch)) co_return co_await open();
    if (upgraded) format_ = wanted;
    co_return upgraded;
}

Task<Result<bool>> StreamStore::is_tidy() {
    if (!format_.tidy()) MR_CO_TRY_VOID(co_await read_format());
    co_return format_.tidy();
}

// ---- Scopes ----

Task<Result<void>> StreamStore::create_scope(std::string scope, records::ScopeRecord record, std::uint64_t ticket) {
    const BucketedPath path = scope_path(scope);
    MR_CO_TRY_VOID(co_await ensure({path.bucket}));
    for (;;) {
        MR_CO_TRY(Operations operations, co_await creation_checks(metadata_, {scope, ""}, path.node, ticket));
        operations.emplace_back(Create{path.node, stored(record)});
        Result<void> created = co_await change(std::move(operations));
        if (created || !created.error().is(ErrorCode::kVersionMismatch)) co_return created;
    }
}

Task<Result<records::ScopeRecord>> StreamStore::scope(std::string scope, bool* is_marked) {
    const BucketedPath path = scope_path(scope);
    Result<metadata::Node> node = co_await metadata_.get(path.node, Freshness::kLatest);
    if (!node) {
        if (node.error().is(ErrorCode::kNotFound)) co_return Error{ErrorCode::kNotFound, "no scope '" + scope + "'"};
        co_return std::move(node).error();
    }
    if (is_marked != nullptr) *is_marked = node->stat.version != kLiveScope;
    co_return parsed<records::ScopeRecord>(path.node, node->value);
}

Task<Result<void>> StreamStore::check_is_live(std::string scope) {
    bool is_marked = false;
    MR_CO_TRY_VOID(co_await this->scope(scope, &is_marked));
    co_return is_marked ? Error{ErrorCode::kNotFound, "scope '" + scope + "' is being deleted"} : ok();
}

Task<Result<void>> StreamStore::check_is_free(StreamName name) {
    MR_CO_TRY_VOID(co_await check_is_live(name.scope));
    MR_CO_TRY(const auto found, co_await metadata_.stat(stream_path(name).node, Freshness::kLatest));
    co_return found ? Error{ErrorCode::kAlreadyExists, "stream '" + name.to_string() + "' exists already"} : ok();
}

Task<Result<void>> StreamStore::check_is_empty(std::string scope) {
    const std::string path = scope_path(scope).node;
    MR_CO_TRY(const std::vector<std::string> buckets, co_await metadata_.children(path, Freshness::kLatest));
    for (const std::string& bucket : buckets) {
        MR_CO_TRY(const auto stat, co_await metadata_.stat(path + "/" + bucket, Freshness::kLatest));
        if (stat && stat->children > 0)
            co_return Error{ErrorCode::kFailedPrecondition, "scope '" + scope + "' is not empty"};
    }
    co_return ok();
}

Task<Result<void>> StreamStore::delete_scope(std::string scope, std::uint64_t ticket, Operations then) {
    const BucketedPath path = scope_path(scope);
    for (;;) {
        MR_CO_TRY(const Check same, co_await same_scope(metadata_, scope, ticket));
        MR_CO_TRY(const Set removal, co_await note_removal(metadata_, {scope, ""}));
        Result<std::vector<std::string>> buckets = co_await metadata_.children(path.node, Freshness::kLatest);
        if (!buckets) {
            if (buckets.error().is(ErrorCode::kNotFound))
                co_return Error{ErrorCode::kNotFound, "no scope '" + scope + "'"};
            co_return std::move(buckets).error();
        }
        // Delete the empty buckets together with the scope. A stream, reader group or table in any of them fails the
        // transaction.
        std::vector<Operation> operations{same, removal};
        for (const std::string& bucket : *buckets) operations.emplace_back(Remove{path.node + "/" + bucket});
        operations.emplace_back(Remove{path.node, kLiveScope});
        operations.insert(operations.end(), then.begin(), then.end());
        Result<void> removed = co_await change(std::move(operations), Purpose::kMakesRoom);
        if (!removed && removed.error().is(ErrorCode::kVersionMismatch)) {
            MR_CO_TRY(const auto now, co_await metadata_.stat(path.node, Freshness::kLatest));
            if (!now || now->version == kLiveScope) continue;
            co_return Error{ErrorCode::kFailedPrecondition, "scope '" + scope + "' is being deleted recursively"};
        }
        // The deletion of the last stream in a bucket removes that bucket.
        if (!removed && removed.error().is(ErrorCode::kNotFound)) continue;
        if (removed || !removed.error().is(ErrorCode::kFailedPrecondition)) co_return removed;
        MR_CO_TRY_VOID(co_await check_is_empty(scope));
        // A concurrent creation has added a bucket, but not its entry yet. Retry.
    }
}

Task<Result<Page>> StreamStore::list_scopes(std::string token) { co_return co_await list(std::string{kScopes}, token); }

Task<Result<Page>> StreamStore::list_streams(std::string scope, std::string token) {
    Result<Page> page = co_await list(scope_path(scope).node, std::move(token));
    if (!page && page.error().is(ErrorCode::kNotFound)) {
        co_return Error{ErrorCode::kNotFound, "no scope '" + scope + "'"};
    }
    co_return page;
}

Task<Result<Page>> StreamStore::list(std::string parent, std::string token) {
    return list_page(metadata_, std::move(parent), kPlainBuckets, std::move(token));
}

// ---- Streams ----

Task<Result<metadata::Node>> StreamStore::stream_node(StreamName name) {
    const BucketedPath path = stream_path(name);
    Result<metadata::Node> node = co_await metadata_.get(path.node, Freshness::kLatest);
    if (!node && node.error().is(ErrorCode::kNotFound)) {
        co_return Error{ErrorCode::kNotFound, "no stream '" + name.to_string() + "'"};
    }
    co_return node;
}

Result<StoredStream> StreamStore::to_stream(const StreamName& name, const metadata::Node& node) const {
    const std::string path = stream_path(name).node;
    MR_TRY(records::StreamRecord record, parsed<records::StreamRecord>(path, node.value));
    if (auto sound = check_sound(record); !sound) return std::move(sound).error().while_doing(kRecordAt + path);
    proto::drop_foreign_tickets(*record.mutable_tickets(), node.stat.changed.number());
    StoredStream stream{std::move(record), node.stat.version, node.stat.created};
    stream.last_epoch =
        std::min(stream.first_epoch(), stream::kMaxEpoch - stream::kKeptEpochsMax) + stream::kKeptEpochsMax;
    return stream;
}

Task<Result<StoredStream>> StreamStore::load(StreamName name) {
    MR_CO_TRY(const metadata::Node node, co_await stream_node(name));
    co_return to_stream(name, node);
}

Task<Result<void>> StreamStore::create(StreamName name, records::StreamRecord record, std::size_t segments) {
    co_return co_await create_together(std::move(name), std::move(record), segments, {}, {});
}

Task<Result<void>> StreamStore::create_topic(StreamName name, records::StreamRecord record, Owners owners) {
    const auto partitions = static_cast<std::size_t>(record.config().min_segments());
    co_return co_await create_together(std::move(name), std::move(record), partitions, {}, {}, std::move(owners));
}

Task<Result<void>> StreamStore::create_copy(StreamName name, records::StreamRecord record, stream::Epoch origin) {
    for (const auto& segments : {origin.segments, to_segments(record.current().segments())}) {
        for (const stream::Segment& one : segments)
            record.set_next_number(std::max(record.next_number(), static_cast<std::uint32_t>(one.id.number()) + 1));
    }
    // The history begins as if the stream had dropped its earlier epochs.
    std::vector<Operation> history;
    const auto first = static_cast<std::int32_t>(record.first_epoch());
    if (first > 0) {
        history.emplace_back(Create{epoch_path(name, 0).bucket, ""});
        history.emplace_back(Create{epoch_path(name, 0).node, stored(to_record(origin, {}))});
    }
    if (const std::int32_t chunk = first / kEpochsPerChunk; chunk > kDirectChunks && chunk % kChunksPerGroup != 0)
        history.emplace_back(Create{std::string{metadata::parent_of(epoch_path(name, first).bucket)}, ""});
    co_return co_await create_together(std::move(name), std::move(record), 0, {}, {}, Owners(1), std::move(history));
}

Task<Result<void>> StreamStore::create_with(StreamName name, records::StreamRecord record, std::size_t segments,
                                            StreamName owner, StoredStream as_read) {
    std::vector<Operation> unchanged;
    unchanged.emplace_back(Check{stream_path(owner).node, as_read.version});
    co_return co_await create_together(std::move(name), std::move(record), segments, std::move(unchanged), {});
}

Task<Result<void>> StreamStore::create_together(StreamName name, records::StreamRecord record, std::size_t segments,
                                                std::vector<Operation> together, std::vector<std::string> scope_buckets,
                                                Owners owners, std::vector<Operation> below) {
    const BucketedPath path = stream_path(name);
    const BucketedPath intent = intent_path(name);
    scope_buckets.push_back(path.bucket);

    const proto::Ticket ticket = record.tickets().empty() ? 0 : record.tickets(0);
    MR_CO_TRY(Operations operations, co_await creation_checks(metadata_, name, path.node, ticket));
    operations.insert(operations.end(), together.begin(), together.end());
    operations.emplace_back(Check{scope_path(name.scope).node, kLiveScope});
    MR_CO_TRY(const std::uint32_t number, co_await first_number(name, operations));
    const stream::Epoch epoch = record.has_current() ? to_epoch(record.current())
                                : record.has_topic()
                                    ? spread_partitions(name, segments, number, owners, record.created_ms())
                                    : stream::first_epoch(segments, number, record.created_ms());
    *record.mutable_current() = to_record(epoch, {});
    const auto after_last = static_cast<std::uint32_t>(epoch.segments.back().id.number()) + 1;
    record.set_next_number(std::max({record.next_number(), number, after_last}));
    if (record.has_topic()) list_partitions(record, static_cast<std::uint32_t>(owners.size()));
    const bool with_retention = has_retention(record);
    follow_retention(operations, name, false, record);
    std::string value = stored(std::move(record));
    MR_CO_TRY_VOID(fits(path.node, value));
    operations.emplace_back(Create{path.node, std::move(value)});
    operations.insert(operations.end(), below.begin(), below.end());
    operations.emplace_back(Create{intent.node, ""});
    Result<void> created = co_await change(operations);
    if (!created && created.error().is(ErrorCode::kNotFound)) {
        MR_CO_TRY_VOID(co_await ensure_in_scope(std::move(scope_buckets), name.scope));
        MR_CO_TRY_VOID(co_await ensure({intent.bucket}));
        if (with_retention) MR_CO_TRY_VOID(co_await ensure(buckets_of(retention_path(name))));
        created = co_await change(std::move(operations));
    }
    if (!created && created.error().is(ErrorCode::kAlreadyExists)) {
        const Result<metadata::Node> there = co_await metadata_.get(path.node, Freshness::kLatest);
        if (!there && there.error().is(ErrorCode::kNotFound)) {
            co_return Error{ErrorCode::kVersionMismatch, created.error().detail()};
        }
        co_return Error{ErrorCode::kAlreadyExists, "stream '" + name.to_string() + "' exists already"};
    }
    if (!created && (created.error().is(ErrorCode::kNotFound) || created.error().is(ErrorCode::kVersionMismatch))) {
        MR_CO_TRY(const auto scope, co_await metadata_.stat(scope_path(name.scope).node, Freshness::kLatest));
        if (scope && scope->version != kLiveScope) {
            co_return Error{ErrorCode::kNotFound, "scope '" + name.scope + "' is being deleted"};
        }
        // The scope, a bucket or a stream was removed meanwhile, so the caller must decide again.
        co_return Error{ErrorCode::kVersionMismatch, created.error().detail()};
    }
    co_return created;
}

Task<Result<void>> StreamStore::update(StreamName name, StoredStream was, records::StreamRecord now, Intent intent) {
    co_return co_await update_with(std::move(name), std::move(was), std::move(now), intent, {});
}

Task<Result<void>> StreamStore::begin_for_subscribers(StreamName name, StoredStream was, records::StreamRecord now,
                                                      metadata::Version subscribers) {
    std::vector<Operation> unchanged;
    unchanged.emplace_back(Check{std::string{kSubscribers}, subscribers});
    co_return co_await update_with(std::move(name), std::move(was), std::move(now), Intent::kBegins,
                                   std::move(unchanged));
}

Task<Result<void>> StreamStore::update_with(StreamName name, StoredStream was, records::StreamRecord now, Intent intent,
                                            std::vector<Operation> operations) {
    const BucketedPath path = stream_path(name);
    const BucketedPath listed = intent_path(name);
    // A compacted topic needs another policy before it allows a truncation.
    const bool may_delete = has_retention(now) || (now.update().new_settings() && check_truncatable(now).ok());
    const bool updates = now.has_update() || intent == Intent::kNeedless;
    const bool frees = now.has_truncate() || now.has_seal() || now.has_remove() || (updates && may_delete);
    const bool is_new_work = intent == Intent::kBegins || intent == Intent::kNeedless;
    const Purpose purpose = is_new_work && !frees && !is_roll(now) ? Purpose::kOrdinary : Purpose::kMakesRoom;
    std::string value = stored(now);
    MR_CO_TRY_VOID(fits(path.node, value));
    // This check comes first, so that a lost race has a distinct error.
    MR_CO_TRY(const Check same, co_await same_node(name, path.node, was.created));
    operations.emplace_back(same);
    operations.emplace_back(Set{path.node, std::move(value), was.version});
    if (intent == Intent::kBegins) operations.emplace_back(Create{listed.node, ""});
    if (intent == Intent::kEnds) operations.emplace_back(Remove{listed.node});
    follow_retention(operations, name, has_retention(was.record), now);
    if (was.record.topic().has_prelude() && !now.topic().has_prelude())
        MR_CO_TRY_VOID(co_await remove_prelude(name, operations));
    const bool shows = changes_topic(was.record, now);
    const auto write = [&] { return shows ? change_topic(name, operations, purpose) : change(operations, purpose); };
    Result<void> changed = co_await write();
    if (is_new_work && !changed && changed.error().is(ErrorCode::kNotFound)) {
        if (intent == Intent::kBegins) MR_CO_TRY_VOID(co_await ensure({listed.bucket}, purpose));
        if (has_retention(now)) MR_CO_TRY_VOID(co_await ensure(buckets_of(retention_path(name)), purpose));
        changed = co_await write();
    }
    co_return changed;
}

Task<Result<void>> StreamStore::advance_epoch(StreamName name, StoredStream was, records::StreamRecord now) {
    const BucketedPath path = stream_path(name);
    std::vector<records::EpochRecord> past{was.record.current()};
    if (was.record.scale().has_barrier()) past.push_back(epochs_of_scale(was.record).front());
    const bool intent_ends = now.intent_case() == records::StreamRecord::INTENT_NOT_SET;
    const bool shows_partitions = changes_topic(was.record, now);
    // The list of a new prelude lies in the first chunk.
    const bool has_first_chunk = now.topic().has_prelude();
    std::string value = stored(std::move(now));
    MR_CO_TRY_VOID(fits(path.node, value));
    MR_CO_TRY(const Check same, co_await same_node(name, path.node, was.created));
    std::vector<Operation> operations{same};
    operations.emplace_back(Set{path.node, std::move(value), was.version});
    for (const records::EpochRecord& epoch : past) {
        const auto over = static_cast<std::int32_t>(epoch.epoch());
        const BucketedPath history = epoch_path(name, over);
        if (over % kEpochsPerChunk == 0 && (over > 0 || !has_first_chunk)) {
            const std::int32_t chunk = over / kEpochsPerChunk;
            if (chunk == kDirectChunks || (chunk > kDirectChunks && chunk % kChunksPerGroup == 0))
                operations.emplace_back(Create{std::string{metadata::parent_of(history.bucket)}, ""});
            operations.emplace_back(Create{history.bucket, ""});
        }
        operations.emplace_back(Create{history.node, stored(to_history(epoch))});
    }
    if (intent_ends) operations.emplace_back(Remove{intent_path(name).node});
    if (shows_partitions && !MR_MUTANT("topic.partitions_keep_version"))
        co_return co_await change_topic(name, std::move(operations), Purpose::kMakesRoom);
    co_return co_await change(std::move(operations), Purpose::kMakesRoom);
}

// ---- Deletion ----

Task<Result<void>> StreamStore::remove(StreamName name, StoredStream stream) {
    const BucketedPath path = stream_path(name);
    MR_CO_TRY(const Check same, co_await same_node(name, path.node, stream.created));
    MR_CO_TRY(std::vector<Operation> operations, co_await removal(name, same, stream.record.next_number()));
    operations.emplace_back(Remove{path.node, stream.version});
    operations.emplace_back(Remove{intent_path(name).node});
    std::vector<std::string> buckets{path.bucket, intent_path(name).bucket, retention_path(name).bucket};
    const std::optional<stream::ReaderGroupName> group = stream::group_of(name);
    if (stream.record.remove().with_reader_group() && group) {
        const BucketedPath record = reader_group_path(*group);
        MR_CO_TRY(const std::optional<metadata::Stat> there, co_await metadata_.stat(record.node, Freshness::kLatest));
        if (there && there->children > 0 && remove_workers_) {
            // While the stream exists, no later group can have its name.
            MR_CO_TRY_VOID(co_await same_node(name, path.node, stream.created));
            MR_CO_TRY_VOID(co_await remove_workers_(*group, there->created));
        }
        if (there) {
            operations.emplace_back(Remove{record.node, there->version});
            buckets.push_back(record.bucket);
        }
        MR_CO_TRY(const auto subscribes, co_await metadata_.stat(subscriber_path(*group).node, Freshness::kLatest));
        if (there && subscribes) follow_subscription(operations, *group, true, false);
    }
    co_return co_await change_and_prune(std::move(operations), std::move(buckets));
}

Task<Result<std::vector<StreamName>>> StreamStore::unfinished() { return listed_streams(std::string{kIntents}); }

Task<Result<std::vector<StreamName>>> StreamStore::listed_streams(std::string list) {
    std::vector<StreamName> streams;
    MR_CO_TRY(const std::vector<std::string> buckets, co_await metadata_.children(list, Freshness::kLatest));
    for (const std::string& bucket : buckets) {
        const Result<std::vector<std::string>> nodes = co_await metadata_.children(list + "/" + bucket);
        if (!nodes && nodes.error().is(ErrorCode::kNotFound)) continue;  // it has lost its last entry
        if (!nodes) co_return nodes.error();
        for (const std::string& node : *nodes) {
            if (std::optional<StreamName> stream = listed_stream(node)) streams.push_back(std::move(*stream));
        }
    }
    co_return streams;
}

}  // namespace millrace::controller::store
