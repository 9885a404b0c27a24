// SPDX-License-Identifier: Apache-2.0
//
// The rules of reconcile() for bookmarks. No segment knows a bookmark, so a recovery can only return it to the copy.
#include "controller/backup/reconciler.h"
#include "controller/store/workers_store.h"

namespace millrace::controller::backup {

Result<void> Reconciler::recover_bookmarks() {
    for (const auto& [path, node] : copy_) {
        const std::optional<store::BookmarkKey> key = store::bookmark_at(path);
        if (!key || deleted_scopes_.contains(key->scope)) continue;
        MR_TRY(std::optional<records::BookmarkRecord> record, record_at<records::BookmarkRecord>(path));
        // A group's own state is newer than the copy.
        if (!record || record->has_reader()) continue;
        // A new nonce fences the programs that are still running. The streams have forgotten their transactions.
        record->mutable_current()->set_nonce(random_.next());
        record->clear_opened_by();
        record->clear_decided();
        record->clear_transactions();
        keep_scope(key->scope);
        result_.nodes[path].value = store::stored(*record);
        result_.nodes.try_emplace(store::bookmark_nonce_path(*key, record->current().nonce()));
        note("bookmark", {key->scope, key->name},
             std::string{"it is back at its position in the copy of the metadata, so its program repeats the output of "
                         "later commits. Output that was not recovered stays lost"} +
                 (is_whole() && !has_new_epochs_ ? "" : ", and the position may be invalid: then delete the bookmark"));
    }
    return ok();
}

// The workers notice the recovery by the history of the group's stream, and refuse until a reset.
Result<void> Reconciler::recover_workers(const stream::ReaderGroupName& group) {
    // Far beyond the version of a worker that is still running.
    constexpr std::uint64_t kFenceStep = std::uint64_t{1} << 32;
    const std::string path = store::workers_path(group);
    MR_TRY(const std::optional<records::WorkersRecord> workers, record_at<records::WorkersRecord>(path));
    if (!workers || !result_.nodes.contains(store::reader_group_path(group).node)) return ok();
    result_.nodes[path].value = store::stored(*workers);
    result_.nodes.try_emplace(store::workers_nonce_path(group, workers->nonce()));
    for (const records::RangeRecord& range : workers->ranges()) {
        const store::BookmarkKey key = store::BookmarkKey::of_range(group, range.id());
        MR_TRY(auto record, record_at<records::BookmarkRecord>(store::bookmark_path(key)));
        if (!record) continue;
        record->mutable_current()->set_number(record->current().number() + kFenceStep);
        record->clear_transactions();
        result_.nodes[store::bookmark_path(key)].value = store::stored(*record);
        result_.nodes.try_emplace(store::bookmark_nonce_path(key, record->current().nonce()));
    }
    note("group", {group.scope, group.group},
         "its workers are back at their positions in the copy of the metadata, and refuse until a reset");
    return ok();
}

}  // namespace millrace::controller::backup
