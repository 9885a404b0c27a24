// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/old_server.h"

#include <algorithm>
#include <utility>

#include "common/base/transient.h"
#include "common/metadata/embedded/embedded_metadata_store.h"
#include "controller/store/paths.h"
#include "segmentstore/inspect/object_check.h"

namespace millrace::recovery {

Task<Result<controller::backup::Tree>> read_server_metadata(Runtime runtime, std::shared_ptr<keyvalue::Engine> engine,
                                                            std::string directory) {
    auto store = co_await metadata::EmbeddedMetadataStore::open(
        runtime, std::move(engine), {.directory = directory + "/metadata", .was_used = true});
    if (!store) co_return std::move(store).error().while_doing("metadata store");
    metadata::SettledStore settled{**store, runtime.clock};
    controller::backup::Tree nodes;
    const Result<void> read =
        co_await controller::backup::read_tree(settled, std::string{controller::store::kRoot}, nodes);
    co_await (*store)->close();
    if (!read) co_return Error{read.error()}.while_doing("metadata store");
    co_return nodes;
}

Task<Result<std::unique_ptr<OldServer>>> OldServer::open(Runtime runtime, std::string directory, Findings& findings) {
    Result<segmentstore::StoreFormat> format = co_await segmentstore::read_store_format(runtime, directory);
    if (!format && format.error().is(ErrorCode::kNotFound)) co_return std::unique_ptr<OldServer>{};
    auto old = std::make_unique<OldServer>();
    MR_CO_TRY(old->format_, std::move(format));
    auto journal = co_await log::JournalView::open(runtime, directory + "/journal", old->format_.journal, true);
    if (journal) {
        old->journal_ = std::move(*journal);
    } else if (journal.error().is(ErrorCode::kCorrupt) || journal.error().is(ErrorCode::kNotFound)) {
        findings.push_back({"directory " + directory, "its journal is not used: " + journal.error().detail()});
    } else {
        co_return journal.error();
    }
    co_return std::move(old);
}

std::optional<Generation> OldServer::generation() const {
    if (!journal_ || journal_->logs().empty()) return std::nullopt;
    return generation_of(journal_->log(journal_->logs().back())->epoch());
}

Task<Result<bool>> OldServer::is_outdated(storage::ObjectStorage& storage) const {
    for (const ContainerId id : journal_ ? journal_->logs() : std::vector<ContainerId>{}) {
        const std::unique_ptr<log::DurableLog> log = journal_->log(id);
        MR_CO_TRY(const std::vector<storage::ObjectName> listed, co_await storage.list(id));
        for (auto name = listed.rbegin(); name != listed.rend(); ++name) {
            if (generation_of(name->epoch) != generation()) continue;
            const auto snapshot = co_await inspect::read_snapshot(storage, *name);
            if (!snapshot && is_transient(snapshot.error())) co_return snapshot.error();
            if (!snapshot || !*snapshot) continue;
            if (name->epoch > log->epoch() || (*snapshot)->head.cursor.index > log->next()) co_return true;
            break;
        }
    }
    co_return false;
}

Task<Result<std::vector<Stretch>>> OldServer::stretches_of(ContainerId id, Findings& findings) {
    std::vector<Stretch> stretches;
    if (!journal_ || std::ranges::count(journal_->logs(), id) == 0) co_return stretches;
    log::DurableLog& log = *logs_.emplace_back(journal_->log(id));
    stretches.push_back({.epoch = log.epoch()});
    for (log::Index index = log.first(); index < log.next(); index = next(index)) {
        const Result<Bytes> entry = co_await log.read(index, 0, log::DurableLog::kMaxEntryBytes);
        if (entry) {
            stretches.back().entries.push_back(
                {nullptr, {{}, fingerprint_of(entry->view()), 0, index}, Quorum::kYes, &log});
        } else if (!entry.error().is(ErrorCode::kCorrupt)) {
            co_return entry.error();
        } else if (!stretches.back().follows_hole || !stretches.back().entries.empty()) {
            findings.push_back({"container " + to_string(id), entry.error().detail()});
            stretches.push_back({.epoch = log.epoch(), .follows_hole = true});
        }
    }
    co_return stretches;
}

}  // namespace millrace::recovery
