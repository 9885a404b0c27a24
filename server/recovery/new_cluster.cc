// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/new_cluster.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "common/cluster/settings.h"
#include "controller/store/paths.h"
#include "segmentstore/log/ledger/log_record_format.h"
#include "segmentstore/log/ledger/log_record_path.h"
#include "segmentstore/storage/history/history_folder.h"
#include "server/node/unfinished_cluster.h"
#include "server/recovery/metadata_copies.h"

namespace millrace::recovery {

namespace {

// A command that has copied for hours should outlast a restart of ZooKeeper.
constexpr std::chrono::seconds kZooKeeperRetryMax{60};

std::string encode_attempt(const Attempt& attempt) {
    return std::string{server::kUnfinishedMark} + attempt.command + "\n" + attempt.source + "\n" +
           std::to_string(attempt.generation) + "\n" + attempt.settings.SerializeAsString();
}

std::optional<Attempt> decode_attempt(std::string_view note) {
    note.remove_prefix(server::kUnfinishedMark.size());
    const auto take_line = [&note] {
        const std::string line{note.substr(0, note.find('\n'))};
        note.remove_prefix(std::min(note.size(), line.size() + 1));
        return line;
    };
    Attempt attempt;
    attempt.command = take_line();
    attempt.source = take_line();
    const std::string generation = take_line();
    const auto parsed = std::from_chars(generation.data(), generation.data() + generation.size(), attempt.generation);
    if (parsed.ec != std::errc{} || !attempt.settings.ParseFromString(std::string{note}) ||
        attempt.settings.storage().size() != storage::StorageId{}.size()) {
        return std::nullopt;
    }
    return attempt;
}

}  // namespace

NewCluster::NewCluster(Runtime runtime, metadata::MetadataStore& session, std::string place)
    : runtime_{runtime},
      store_{session, runtime.clock, kZooKeeperRetryMax},
      place_{std::move(place)},
      guard_{std::string{cluster::kSettingsPath}, metadata::Version{0}} {}

Task<Result<void>> NewCluster::look() {
    const Result<metadata::Node> node = co_await store_.get(guard_.path, metadata::Freshness::kLatest);
    if (!node && !node.error().is(ErrorCode::kNotFound)) co_return explain(node.error());
    if (!node) {
        MR_CO_TRY(std::vector<std::string> names, co_await store_.children("/"));
        std::erase(names, ".mr");
        if (names.empty()) co_return ok();
        co_return Error{ErrorCode::kFailedPrecondition, "the path " + place_ + " is not empty: it has the node '" +
                                                            names.front() + "'. Choose a new path with --zookeeper"};
    }
    guard_.expected = node->stat.version;
    if (node->value.starts_with(server::kUnfinishedMark)) {
        unfinished_ = decode_attempt(node->value);
    } else if (records::ClusterSettings settings; settings.ParseFromString(node->value)) {
        finished_ = std::move(settings);
    }
    if (unfinished_ || finished_) co_return ok();
    co_return Error{ErrorCode::kCorrupt,
                    "the node /cluster at " + place_ + " cannot be read. Choose a new path with --zookeeper"};
}

Error NewCluster::occupied() const {
    const std::string what =
        finished_ ? "a cluster already" : "an unfinished 'millrace " + unfinished_->command + "' of other data";
    return {ErrorCode::kFailedPrecondition,
            "the path " + place_ + " has " + what + ". Choose a new path with --zookeeper"};
}

Error NewCluster::explain(Error error) const {
    if (!error.is(ErrorCode::kVersionMismatch) && !error.is(ErrorCode::kAlreadyExists)) {
        return std::move(error).while_doing("the new cluster at " + place_);
    }
    return {ErrorCode::kFailedPrecondition,
            "another process is making a cluster at " + place_ + " (" + error.detail() + ")"};
}

Task<Result<void>> NewCluster::begin(Attempt attempt) {
    const std::string note = encode_attempt(attempt);
    Result<metadata::ChangeId> noted;
    if (unfinished_)
        noted = co_await store_.set(guard_.path, note, guard_.expected);
    else
        noted = co_await store_.create(guard_.path, note);
    if (!noted) co_return explain(noted.error());
    if (unfinished_) guard_.expected = next(guard_.expected);
    unfinished_ = std::move(attempt);
    for (const std::string_view root : {controller::store::kRoot, ledger::kLogRecordsPath}) {
        const Result<void> removed = co_await controller::backup::remove_tree(store_, std::string{root}, guard_);
        if (!removed) co_return explain(removed.error());
    }
    co_return ok();
}

Task<Result<void>> NewCluster::fill(controller::backup::Tree nodes, const std::vector<Bytes>& anchors,
                                    Generation generation) {
    for (std::uint32_t number = 0; number < anchors.size(); ++number) {
        const ContainerId id{number};
        ledger::StoredRecord stored;
        stored.record.epoch = first_epoch_of(generation);
        stored.record.anchor = anchors[number];
        nodes[ledger::record_path(id)].value = ledger::encode_record(id, stored);
    }
    const Result<void> written = co_await controller::backup::write_tree(store_, std::move(nodes), guard_);
    co_return written ? ok() : explain(written.error());
}

Task<Result<void>> NewCluster::note_restore(controller::backup::LengthOf length_of,
                                            controller::backup::RestoreHooks hooks) {
    hooks.guard = guard_;
    const Result<void> noted =
        co_await controller::backup::note_restore(runtime_, store_.unsettled(), std::move(length_of), std::move(hooks));
    co_return noted ? ok() : explain(noted.error());
}

Task<Result<void>> NewCluster::store_first_copy(storage::LongTermStorage& storage, Generation generation) {
    MR_CO_TRY_VOID(
        co_await store_copy(runtime_, store_, unfinished_->settings.SerializeAsString(), generation, storage));
    co_return ok();
}

Task<Result<void>> NewCluster::finish() {
    const Result<metadata::ChangeId> set =
        co_await store_.set(guard_.path, unfinished_->settings.SerializeAsString(), guard_.expected);
    co_return set ? ok() : explain(set.error());
}

Task<Result<void>> hand_storage_to(const records::ClusterSettings& settings, storage::LongTermStorage& storage) {
    storage::StorageId id{};
    std::ranges::copy(as_bytes(settings.storage()), id.begin());
    if (id == storage.id()) co_return ok();
    storage::HistoryFolder history{storage};
    MR_CO_TRY_VOID(co_await history.announce_new_owner("cluster " + to_hex(as_bytes(settings.cluster()))));
    co_return co_await storage.change_id(id);
}

}  // namespace millrace::recovery
