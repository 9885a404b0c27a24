// SPDX-License-Identifier: Apache-2.0
//
// S3 has no lock. There, a run removes only objects that a stored backup has left behind for good, and a manifest's
// number lets only one of two simultaneous runs finish.
#include "server/recovery/backup_pruner.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "common/runtime/at_once.h"
#include "segmentstore/storage/open/open_storage.h"
#include "segmentstore/tiering/index_rebuilder.h"
#include "server/recovery/moment.h"

namespace millrace::recovery {

Task<Result<std::optional<Manifest>>> Pruner::open() {
    if (const std::string directory = storage::directory_of_place(backups_.place()); !directory.empty()) {
        MR_CO_TRY(lock_, co_await runtime_.disk.lock_directory(directory));
    }
    MR_CO_TRY_VOID(co_await backups_.remove_unfinished());
    MR_CO_TRY(numbers_, co_await list_manifests(backups_));
    std::optional<Manifest> newest;
    for (auto number = numbers_.rbegin(); number != numbers_.rend(); ++number) {
        if (newest && (keep_ == 0 || (intact_.size() >= keep_ && complete_ > 0))) break;
        Result<Manifest> manifest = co_await load_manifest(backups_, *number);
        if (!manifest && !tiering::is_loss(manifest.error())) co_return manifest.error();
        if (!manifest) {
            damaged_.insert(*number);
            damage_.insert(manifest.error().detail() + ". That backup is lost");
            continue;
        }
        note(*manifest);
        if (!newest) newest = std::move(*manifest);
    }
    co_return newest;
}

void Pruner::note(const Manifest& manifest) {
    if (keep_ == 0) return;
    intact_.insert(manifest.number);
    if (records::Moment moment; !manifest.moment.empty() && moment.ParseFromString(manifest.moment))
        tails_user_[tails_prefix(moment.id())] = manifest.number;
    for (const auto& [name, size] : manifest.objects) last_user_[name] = std::max(last_user_[name], manifest.number);
    if (manifest.number < complete_ || !manifest.is_complete()) return;
    complete_ = manifest.number;
    complete_objects_ = manifest.objects;
}

std::uint64_t Pruner::oldest_kept() const {
    return *std::prev(intact_.end(), static_cast<std::ptrdiff_t>(std::min(keep_, intact_.size())));
}

bool Pruner::is_needed(storage::ObjectName name) const {
    const auto user = last_user_.find(name);
    return user != last_user_.end() && (user->second >= oldest_kept() || complete_objects_.contains(name));
}

Task<Result<std::set<storage::ObjectName>>> Pruner::make_room(storage::ObjectStorage& source,
                                                              std::uint32_t containers) {
    // An operator may yet repair the newest manifest, so its objects stay until a newer backup exists.
    const bool prunes = keep_ > 0 && (numbers_.empty() || !damaged_.contains(numbers_.back()));
    std::set<storage::ObjectName> present;
    std::vector<storage::ObjectName> unused;
    for (std::uint32_t number = 0; number < containers; ++number) {
        const ContainerId id{number};
        MR_CO_TRY(std::vector<storage::ObjectName> names, co_await backups_.list(id));
        present.insert(names.begin(), names.end());
        if (!prunes) continue;
        std::erase_if(names, [this](storage::ObjectName name) {
            // Without a lock, a run that is still going on may have copied an object that is newer than all backups.
            const auto later = last_user_.upper_bound(name);
            return is_needed(name) ||
                   (!lock_ && (later == last_user_.end() || later->first.container != name.container));
        });
        if (names.empty()) continue;
        MR_CO_TRY(const std::vector<storage::ObjectName> reusable, co_await source.list(id));
        std::ranges::set_difference(names, reusable, std::back_inserter(unused));
    }
    for (const storage::ObjectName& name : unused) present.erase(name);
    // Without a lock, an unknown tail may belong to a run that is still going on.
    std::vector<std::string> tails;
    if (prunes && lock_) {
        MR_CO_TRY(tails, co_await backups_.list_documents(kTailsFolder));
    }
    if (prunes) MR_CO_TRY_VOID(co_await remove(std::move(unused), std::move(tails)));
    co_return present;
}

Task<Result<void>> Pruner::add_backup(Manifest& manifest, std::set<storage::ObjectName> present) {
    const Error overtaken{ErrorCode::kInUse, "another backup has changed '" + backups_.place() + "' meanwhile"};
    manifest.number = numbers_.empty() ? 1 : numbers_.back() + 1;
    // The other run may have removed objects that this one relies on.
    MR_CO_TRY(const std::vector<std::uint64_t> numbers, co_await list_manifests(backups_));
    if (!numbers.empty() && numbers.back() >= manifest.number) co_return overtaken;
    // A copy leaves its file if the source loses the object halfway.
    if (lock_) MR_CO_TRY_VOID(co_await backups_.remove_unfinished());
    // The runs that have stored these tails can no longer finish once this manifest exists.
    MR_CO_TRY(std::vector<std::string> tails, co_await backups_.list_documents(kTailsFolder));
    const Result<void> stored = co_await store_manifest(backups_, manifest);
    if (!stored) co_return stored.error().is(ErrorCode::kAlreadyExists) ? overtaken : stored.error();
    if (keep_ == 0) co_return ok();
    numbers_.push_back(manifest.number);
    note(manifest);
    std::erase_if(present, [this](storage::ObjectName name) { return is_needed(name); });
    const Result<void> removed = co_await remove({present.begin(), present.end()}, std::move(tails));
    if (removed) co_return removed;
    co_return Error{removed.error()}.while_doing("backup " + std::to_string(manifest.number) +
                                                 " is stored, but --keep");
}

Task<Result<void>> Pruner::remove(std::vector<storage::ObjectName> objects, std::vector<std::string> tails) {
    const std::vector<std::uint64_t> numbers = numbers_;
    for (const std::uint64_t number : numbers) {
        if (number == complete_ || (number >= oldest_kept() && !damaged_.contains(number))) continue;
        MR_CO_TRY_VOID(co_await remove_manifest(backups_, number));
        std::erase(numbers_, number);
        ++removed_;
    }
    std::erase_if(tails, [this](const std::string& name) {
        const auto user = tails_user_.find(name.substr(0, name.find('-')));
        return user != tails_user_.end() && std::ranges::binary_search(numbers_, user->second);
    });
    const auto remove_tail = [this](const std::string& name) {
        return backups_.remove_document(kTailsFolder + ("/" + name));
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(tails), remove_tail, kCopiesAtOnce));
    const auto remove_object = [this](storage::ObjectName name) { return backups_.remove(name); };
    co_return co_await for_each_at_once(std::move(objects), remove_object, kCopiesAtOnce);
}

}  // namespace millrace::recovery
