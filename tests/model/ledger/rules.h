// SPDX-License-Identifier: Apache-2.0
//
// Definitions shared by the whole model: sizes, quorums, planted mistakes and the random number generator.
#pragma once

#include <bit>
#include <cstdint>
#include <iterator>

namespace millrace::model {

constexpr int kBookies = 6;
constexpr int kLedgers = 128;   // ledger ids that one run may use
constexpr int kEntries = 32;    // entries of one ledger, header included; a full ledger makes its owner roll
constexpr int kIndexes = 4096;  // entries of one log
constexpr int kWindow = 4;      // unconfirmed entries that a writer may have
constexpr int kFirstEntry = 2;  // entries 0 and 1 of a ledger are its header

// A set of bookies, one bit each.
using Members = std::uint8_t;
constexpr Members member(int bookie) { return static_cast<Members>(1U << bookie); }
constexpr int count(Members members) { return std::popcount(members); }

// Faults that the protocol cannot fully tolerate. The model passes without them, and shows the damage that each causes.
enum class Hole : std::uint8_t {
    kNone,
    kRollback,       // a disk returns with an older state
    kRollbackAlive,  // like kRollback, but the owner is alive and nothing else happens until it notices
    kWrongListing,   // a bookie sees no ledgers in ZooKeeper
};

// A deliberately broken rule, which the model must detect. docs/internals/decisions/ledger.md has the rules.
enum class Mistake : std::uint8_t {
    kNone,
    kOldAcksCount,       // R1: counts the old ledger's confirmations in the next
    kShrinkToOne,        // R1: makes a ledger with one member
    kHeaderOnQuorum,     // R2: uses a header that only a quorum has
    kOneHeader,          // R2: omits the confirmation in entry 1
    kUnnamedHeader,      // R2: gives all members the same header
    kFenceBeforeEpoch,   // R3: swaps the two steps
    kNoIsWitness,        // R4: accepts a member without an entry
    kWitnessForever,     // R4: accepts a member that has reconnected
    kCopiedHeader,       // R4: accepts any header
    kCurrentMembers,     // R4: takes the members from the znode
    kNoCheck,            // R5: skips all checks
    kNoAudit,            // R5: checks only the header
    kNoEpochCheck,       // R5: skips the check of the epoch
    kCoverageLow,        // R6: needs one witness too few
    kTrustLac,           // R6: believes the last confirmed entry
    kWindowIgnored,      // R6: sends a fifth entry
    kCopyNotAwaited,     // R6: skips the wait of step 3
    kShownEarly,         // R6: skips the wait of step 4
    kFencedIsReplaced,   // R7: gives up after a tool's fence
    kSwitchInTwoWrites,  // R8: splits the switch
    kDeleteFirst,        // R8: splits a transaction that deletes ledgers
    kPreparedUnchecked,  // R8: uses a ledger that a tool has touched
    kZnodeAfterAdd,      // R8: uses a ledger without a znode
    kCasBlind,           // R8: ignores the record's version
    kUnknownIsFailure,   // R8: takes a lost answer for a failure
    kUnknownIsSuccess,   // R8: takes a lost answer for a success
    kFateBySync,         // R8: asks a lagging server
    kIdReused,           // R9: gives an unconfirmed entry's id to the next value
    kZnodeDecides,       // R11: believes a tool's end
    kEndAboveZnode,      // R11: ends the ledger above a tool's end
    kSwitchCountsOld,    // R12: commits in the old ledger alone during a switch
    kSwitchCountsNew,    // R12: commits in the new ledger alone during a switch
    kSwitchEarly,        // R12: does not wait for the next ledger's entries
    kProofInSwitch,      // R12: proves ownership during a switch
    kAckOutOfOrder,      // commits an entry before an earlier one
    // Mistakes in Millrace's own bookies.
    kFencePassesAdd,    // ignores a fence
    kFenceVolatile,     // forgets a fence
    kAddWithoutHeader,  // needs no header
    kAckBeforeSync,     // needs no sync
    kGcByAbsence,       // deletes unlisted ledgers
    kIdsFall,           // lets ledger ids fall
    kMistakes
};

// The kind of bookies in a run. Millrace's own give stronger guarantees than Apache's.
enum class Bookies : std::uint8_t { kApache, kOwn, kMixed };

struct Rules {
    const char* name = "none";  // the mistake's name
    int write_quorum = 3;
    int ack_quorum = 2;
    Bookies bookies = Bookies::kApache;
    Hole hole = Hole::kNone;
    bool only_ownership = false;  // report only violations by replaced owners
    bool first_cluster = false;   // no BookKeeper tools, and no commits while a switch is undecided
    Mistake mistake = Mistake::kNone;
};
// For each mistake, the settings that expose it.
constexpr Rules kMistakes[] = {
    {.name = "none"},
    {.name = "old-acks-count"},
    {.name = "shrink-to-one"},
    {.name = "header-on-quorum"},
    {.name = "one-header"},
    {.name = "unnamed-header", .write_quorum = 2},
    {.name = "fence-before-epoch"},
    {.name = "no-is-witness"},
    {.name = "witness-forever"},
    {.name = "copied-header"},
    {.name = "current-members"},
    {.name = "no-check"},
    {.name = "no-audit", .hole = Hole::kRollbackAlive},
    {.name = "no-epoch-check", .hole = Hole::kRollback, .only_ownership = true},
    {.name = "coverage-low"},
    {.name = "trust-lac"},
    {.name = "window-ignored"},
    {.name = "copy-not-awaited"},
    {.name = "shown-early"},
    {.name = "fenced-is-replaced"},
    {.name = "switch-in-two-writes"},
    {.name = "delete-first"},
    {.name = "prepared-unchecked"},
    {.name = "znode-after-add"},
    {.name = "cas-blind"},
    {.name = "unknown-is-failure"},
    {.name = "unknown-is-success"},
    {.name = "fate-by-sync"},
    {.name = "id-reused"},
    {.name = "znode-decides"},
    {.name = "end-above-znode"},
    {.name = "switch-counts-old"},
    {.name = "switch-counts-new"},
    {.name = "switch-early"},
    {.name = "proof-in-switch"},
    {.name = "ack-out-of-order"},
    {.name = "fence-passes-add", .bookies = Bookies::kOwn},
    {.name = "fence-volatile", .bookies = Bookies::kOwn},
    {.name = "add-without-header", .bookies = Bookies::kOwn},
    {.name = "ack-before-sync", .bookies = Bookies::kOwn},
    {.name = "gc-by-absence", .bookies = Bookies::kOwn, .hole = Hole::kWrongListing},
    {.name = "ids-fall", .bookies = Bookies::kOwn},
};
static_assert(std::size(kMistakes) == static_cast<std::size_t>(Mistake::kMistakes));

// Set once from the command line.
inline Rules rules;
inline bool broken(Mistake mistake) { return rules.mistake == mistake; }

// A xorshift generator, so that a seed gives the same run on every machine.
class Random {
public:
    explicit Random(std::uint64_t seed = 1) : state_(seed * 0x9E3779B97F4A7C15ULL + 0x1234567) {
        for (int i = 0; i < 8; i++) draw();
    }
    std::uint64_t draw() {
        state_ ^= state_ << 13;
        state_ ^= state_ >> 7;
        state_ ^= state_ << 17;
        return state_;
    }
    int below(int bound) { return static_cast<int>((draw() >> 32) * static_cast<std::uint64_t>(bound) >> 32); }
    bool chance(int percent) { return below(100) < percent; }

private:
    std::uint64_t state_;
};

}  // namespace millrace::model
