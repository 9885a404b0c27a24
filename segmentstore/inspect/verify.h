// SPDX-License-Identifier: Apache-2.0
//
// Verifies the checksums and cross-references of everything that a store has on disk.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "common/runtime/runtime.h"
#include "segmentstore/inspect/store_view.h"

namespace millrace::inspect {

struct VerifyReport {
    // Whether the journal was readable. If not, the list of damage is incomplete.
    bool checked_all = false;
    // Corrupt or missing data. Each line names the file or object and the offset.
    std::vector<std::string> damage;
    // Files that this user has no permission to read.
    std::vector<std::string> unchecked;
    // Findings that involve no data loss.
    std::vector<std::string> remarks;
    std::uint64_t containers = 0;
    std::uint64_t segments = 0;
    std::uint64_t log_entries = 0;
    std::uint64_t objects = 0;
    std::uint64_t object_bytes = 0;

    bool clean() const { return damage.empty(); }
    // Records a failed read.
    void add(const Error& error, std::string_view where = {});
    // Merges the report on another part of the same directory.
    void append(VerifyReport other);
};

// Reads the whole journal and all of long-term storage. Continues past damage where it can.
Task<VerifyReport> verify(Runtime runtime, StorePlace place);

}  // namespace millrace::inspect
