// SPDX-License-Identifier: Apache-2.0
//
// Adds one backup to a place, and removes what --keep does not keep (docs/formats/backup.md#removals). A manifest goes
// before its objects, so a kill at any step leaves each listed backup whole.
// Thread rule: one executor. Lifetime: the storage outlives it.
#pragma once

#include <optional>
#include <set>

#include "server/recovery/backup_manifest.h"

namespace millrace::recovery {

class Pruner {
public:
    // `keep` = 0 keeps all backups and all finished objects.
    Pruner(Runtime runtime, storage::LongTermStorage& backups, std::size_t keep)
        : runtime_{runtime}, backups_{backups}, keep_{keep} {}

    // Locks a directory, and returns the newest backup with an intact manifest. kInUse.
    Task<Result<std::optional<Manifest>>> open();
    // Removes older backups, and the leftovers that a new one cannot reuse. Returns the remaining objects.
    Task<Result<std::set<storage::ObjectName>>> make_room(storage::ObjectStorage& source, std::uint32_t containers);
    // Numbers and stores the manifest. Then removes older backups, and the objects of `present` that no backup needs.
    // kInUse: another run has stored a backup since open().
    Task<Result<void>> add_backup(Manifest& manifest, std::set<storage::ObjectName> present);

    std::size_t removed() const { return removed_; }
    const std::set<std::string>& damage() const { return damage_; }

private:
    void note(const Manifest& manifest);
    // The backups from this number on stay.
    std::uint64_t oldest_kept() const;
    bool is_needed(storage::ObjectName name) const;
    // Of `tails`, it removes those that no kept backup needs.
    Task<Result<void>> remove(std::vector<storage::ObjectName> objects, std::vector<std::string> tails);

    const Runtime runtime_;
    storage::LongTermStorage& backups_;
    const std::size_t keep_;
    std::unique_ptr<DirectoryLock> lock_;
    std::vector<std::uint64_t> numbers_;  // of all manifests in the place, oldest first
    // The newest intact manifests, and for each of their objects the newest one that lists it.
    std::set<std::uint64_t> intact_;
    std::map<storage::ObjectName, std::uint64_t> last_user_;
    std::map<std::string, std::uint64_t> tails_user_;  // by the prefix of their names
    std::set<std::uint64_t> damaged_;
    // The newest complete backup.
    std::uint64_t complete_ = 0;
    std::map<storage::ObjectName, std::uint64_t> complete_objects_;
    std::size_t removed_ = 0;
    std::set<std::string> damage_;
};

}  // namespace millrace::recovery
