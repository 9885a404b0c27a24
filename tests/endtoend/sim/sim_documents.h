// SPDX-License-Identifier: Apache-2.0
//
// Adds documents to simulated objects, which makes a whole long-term storage. Calls take time and may fail. A failed
// creation or removal may still take effect, up to 20 seconds later.
// Thread rule: the world's thread. Lifetime: the documents outlive their storages and the world's last step.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "common/sim/world.h"
#include "segmentstore/storage/long_term_storage.h"

namespace millrace::testing {

struct SimDocuments {
    explicit SimDocuments(sim::World& in) : world{in}, random{in.fork_seed()} {}

    sim::World& world;
    SeededRandom random;
    storage::StorageId id{};  // a process that knows another one can change nothing
    std::map<std::string, Bytes> contents;
    std::uint64_t fails_one_in = 0;  // 0: never
    bool is_full = false;
    std::uint64_t created = 0;
    std::uint64_t reads = 0;  // of documents and of the mark
    std::uint64_t listings = 0;
    bool refuses_removals = false;
};

// One process's view. `is_dead` says when its calls lose their effect. `changes` counts the objects, and the documents
// outside the history's folder, that it has begun to write or to remove. A new id counts once it has taken effect.
std::unique_ptr<storage::LongTermStorage> with_documents(std::shared_ptr<SimDocuments> documents, Clock& clock,
                                                         std::unique_ptr<storage::ObjectStorage> objects,
                                                         const bool& is_dead, std::uint64_t& changes);

}  // namespace millrace::testing
