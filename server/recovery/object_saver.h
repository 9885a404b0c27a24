// SPDX-License-Identifier: Apache-2.0
//
// Gives a place for backups an intact copy of each object that one backup needs, at a cost that follows the change
// since the previous backup. Thread rule: one executor. Lifetime: the storages outlive it.
#pragma once

#include <set>

#include "segmentstore/state/snapshot.h"
#include "server/recovery/backup_manifest.h"

namespace millrace::recovery {

class ObjectSaver {
public:
    // Each earlier copy is read again by one of this many successive backups.
    static constexpr std::uint64_t kRunsPerCheck = 32;

    // `present` are the objects of `target`. Those that `previous` lists as intact are trusted, unless it
    // `verifies_all`.
    ObjectSaver(storage::ObjectStorage& source, storage::LongTermStorage& target, std::set<storage::ObjectName> present,
                Manifest previous, bool verifies_all)
        : source_{source},
          target_{target},
          present_{std::move(present)},
          previous_{std::move(previous)},
          verifies_all_{verifies_all} {}

    // The sorted objects that the snapshot uses, with the members of its indexes. Errors as save().
    Task<Result<std::vector<storage::ObjectName>>> objects_of(ContainerId id, const container::Snapshot& snapshot);

    // An object that the source cannot deliver goes into damage(), and is no error.
    // kNotFound: neither storage has it, so take a newer snapshot. If that needs it too, the next call finds it lost.
    // kFailedPrecondition: the source was rolled back, and has given the name to another object.
    Task<Result<void>> save(storage::ObjectName name, bool may_trust = false);
    // Saves the sorted objects of one container, and goes on after kNotFound.
    Task<Result<void>> save_all(std::vector<storage::ObjectName> names, std::function<Task<void>()> after_each);
    // Makes the next save() of these objects read their copies.
    void distrust(const std::vector<storage::ObjectName>& names);

    // 0: the target has no intact copy. REQUIRES: save() has succeeded.
    std::uint64_t size_of(storage::ObjectName name) const { return saved_.at(name); }
    const std::set<storage::ObjectName>& present() const { return present_; }
    const std::set<std::string>& damage() const { return damage_; }
    std::uint64_t copied_bytes() const { return copied_bytes_; }
    std::size_t repaired() const { return repaired_; }

private:
    // Returns the size of the copy in the target, or 0 if it is not known to be intact.
    Task<Result<std::uint64_t>> check_copy(storage::ObjectName name, bool may_trust);

    storage::ObjectStorage& source_;
    storage::LongTermStorage& target_;
    std::set<storage::ObjectName> present_;
    Manifest previous_;
    const bool verifies_all_;
    std::map<storage::ObjectName, std::uint64_t> saved_;
    std::set<storage::ObjectName> missed_;
    std::set<std::string> damage_;
    std::uint64_t copied_bytes_ = 0;
    std::size_t repaired_ = 0;
};

}  // namespace millrace::recovery
