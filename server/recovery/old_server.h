// SPDX-License-Identifier: Apache-2.0
//
// The data directory of a standalone server, as a source of a recovery. Its journal and its metadata may be damaged.
// Thread rule: one executor. Lifetime: outlives the stretches that it returns.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "common/keyvalue/keyvalue.h"
#include "controller/backup/reconcile.h"
#include "segmentstore/log/journal/journal_view.h"
#include "segmentstore/store/store_format.h"
#include "server/recovery/container_image.h"
#include "server/recovery/ledger_chain.h"

namespace millrace::recovery {

// Returns the controller's nodes. REQUIRES: no server runs on the directory.
Task<Result<controller::backup::Tree>> read_server_metadata(Runtime runtime, std::shared_ptr<keyvalue::Engine> engine,
                                                            std::string directory);

class OldServer {
public:
    using Findings = std::vector<controller::backup::Finding>;

    // Null: this is no standalone server's directory. A journal that is too damaged to open is only a finding.
    static Task<Result<std::unique_ptr<OldServer>>> open(Runtime runtime, std::string directory, Findings& findings);

    const segmentstore::StoreFormat& format() const { return format_; }
    // Empty without a journal.
    std::optional<Generation> generation() const;
    // Whether the storage has a snapshot from beyond the end of the journal.
    Task<Result<bool>> is_outdated(storage::ObjectStorage& storage) const;
    // The runs of intact entries.
    Task<Result<std::vector<Stretch>>> stretches_of(ContainerId id, Findings& findings);

private:
    segmentstore::StoreFormat format_;
    std::unique_ptr<log::JournalView> journal_;
    std::vector<std::unique_ptr<log::DurableLog>> logs_;
};

}  // namespace millrace::recovery
