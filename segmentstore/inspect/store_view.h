// SPDX-License-Identifier: Apache-2.0
//
// A read-only view of a segment store's journal, containers and long-term storage, loaded as at startup. If the store
// is running, the view shows the moment it was opened, and the files it refers to may disappear.
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/runtime/runtime.h"
#include "segmentstore/container/container.h"
#include "segmentstore/log/journal/journal_view.h"
#include "segmentstore/storage/open/open_storage.h"

namespace millrace::inspect {

struct StorePlace {
    std::string data_directory;
    std::string storage_directory;  // a place as open_storage() takes it; empty: <data_directory>/storage

    std::string journal() const { return data_directory + "/journal"; }
    std::string storage() const { return storage_directory.empty() ? data_directory + "/storage" : storage_directory; }
};

class StoreView {
public:
    // Errors: kNotFound (not a data directory, no storage), kFailedPrecondition (another store's storage), those of
    // JournalView::open. trouble() reports the errors of individual containers.
    static Task<Result<std::unique_ptr<StoreView>>> open(Runtime runtime, StorePlace place);
    ~StoreView();
    Task<void> close();

    // Whether no container has trouble.
    bool whole() const;
    // Adopts the containers that failed to load here but loaded in `other`. A running store may remove a snapshot while
    // a view reads it, but rarely for the same container twice. REQUIRES: `other` is a view of the same place.
    void complete_from(std::unique_ptr<StoreView> other);

    // Containers are numbered from 0.
    std::uint32_t container_count() const { return static_cast<std::uint32_t>(slots_.size()); }
    // nullptr: it was never opened by a store, or has trouble.
    const container::Container* container(ContainerId id) const;
    container::Container* container(ContainerId id) { return slots_.at(id.number()).container.get(); }
    const log::DurableLog* log(ContainerId id) const;
    const std::optional<Error>& trouble(ContainerId id) const { return slots_.at(id.number()).trouble; }
    storage::LongTermStorage& storage() { return *storage_; }
    // Describes where the journal's last write was torn. Empty if it is intact.
    const std::string& torn() const { return journal_->torn(); }

private:
    struct Slot {
        std::unique_ptr<log::DurableLog> log;
        std::unique_ptr<container::Container> container;
        std::optional<Error> trouble;
    };

    StoreView();

    container::AdmissionCredits credits_;
    container::DataCache cache_;
    std::unique_ptr<storage::LongTermStorage> storage_;
    std::unique_ptr<log::JournalView> journal_;
    std::vector<std::unique_ptr<StoreView>> others_;  // keeps the resources of adopted containers alive
    std::vector<Slot> slots_;
};

}  // namespace millrace::inspect
