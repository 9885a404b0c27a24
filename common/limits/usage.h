// SPDX-License-Identifier: Apache-2.0
//
// The bytes that scopes store, and how the nodes of a cluster add them up (docs/protocol/overview.md#usage-reports).
// Each segment store sends the sums of its containers to one controller, which replies with the sums of the other
// stores. The controller keeps them only in memory. Values; any thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <list>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "common/base/result.h"
#include "common/runtime/clock.h"

namespace millrace::limits {

struct Stored {
    std::uint64_t bytes = 0;
    std::uint64_t state_bytes = 0;  // the part of `bytes` that belongs to reader groups and watermarks

    void add(std::uint64_t more, bool is_state) { *this += Stored{more, is_state ? more : 0}; }
    Stored& operator+=(const Stored& more) {
        bytes += more.bytes;
        state_bytes += more.state_bytes;
        return *this;
    }
    bool operator==(const Stored&) const = default;
};

// The bytes that each scope stores in a set of containers.
struct Usage {
    std::set<std::uint32_t> containers;
    std::map<std::string, Stored, std::less<>> scopes;

    // REQUIRES: `other` covers other containers.
    void add(const Usage& other);
    bool overlaps(const Usage& other) const;
    bool operator==(const Usage&) const = default;
};

std::string encode(const Usage& usage);
// Errors: kCorrupt, kUnsupported.
Result<Usage> decode_usage(std::string_view bytes);

// The controller's part. No two reports on the board share a container, so nothing counts twice after a move.
class UsageBoard {
public:
    static constexpr std::chrono::seconds kReportLife{60};

    // Keeps the report, and returns the sum of all reports on other containers.
    Usage share(Usage report, MonotonicTime now);

private:
    struct Report {
        Usage usage;
        MonotonicTime received;
    };
    std::list<Report> reports_;
};

}  // namespace millrace::limits
