// SPDX-License-Identifier: Apache-2.0
//
// A node's report on itself in its registration, for `millrace cluster status`. Every change costs a write to
// ZooKeeper and wakes all nodes, so the fields should change rarely. Values; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "common/cluster/settings.h"
#include "common/runtime/network.h"

namespace millrace::cluster {

// The numbers are those of records::BookieState.
enum class BookieState : std::uint8_t { kStarting = 0, kWritable = 1, kReadOnly = 2, kFailed = 3, kRetiring = 4 };
std::string_view to_string(BookieState state);

// A node's built-in bookie.
struct BookieReport {
    Endpoint address;
    BookieState state = BookieState::kStarting;
    std::uint64_t ledgers = 0;
    std::set<std::int64_t> pinning{};  // ids of the ledgers that keep its oldest journal files
    bool nearly_full = false;
    std::uint64_t free_bytes = 0;  // roughly; 0: unknown
    bool operator==(const BookieReport&) const = default;
};

struct Trouble {
    std::string part;  // as the page /health names it
    std::string sentence;
    bool operator==(const Trouble&) const = default;
};

std::uint32_t newest_level();

struct NodeReport {
    static constexpr std::size_t kPinningMax = 256;
    static constexpr std::size_t kTroublesMax = 8;
    static constexpr std::size_t kTroubleBytesMax = 400;

    std::string software{};                // the version of Millrace
    std::uint32_t level = newest_level();  // the highest feature level that the node knows
    // The node's troubles, most important first. The cluster does not count as healthy while a node has one.
    std::vector<Trouble> troubles{};
    std::optional<BookieReport> bookie{};
    // How many of the node's logs have ledgers on each kind of bookie.
    std::uint32_t logs_on_built_in = 0;
    std::uint32_t logs_on_bookkeeper = 0;
    std::uint64_t roll_call = 0;  // see Settings::roll_call
    ByChore<ChoreReport> chores{};
    std::string zone{};          // empty: none
    std::uint32_t unspread = 0;  // logs that have a ledger with an ack quorum in one zone

    // Drops troubles without a sentence, and cuts the rest to the limits above. Membership calls this.
    void limit_size();
    bool operator==(const NodeReport&) const = default;
};

}  // namespace millrace::cluster
