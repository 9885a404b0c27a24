// SPDX-License-Identifier: Apache-2.0
//
// Records the calls of several sessions on one tree, and checks them against the contract of MetadataStore. `at` is a
// logical clock that orders the recorded events. Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/metadata/metadata_store.h"

namespace millrace::metadata {

struct History {
    static constexpr std::uint64_t kNever = UINT64_MAX;

    struct Write {
        SessionId session;
        std::vector<Operation> operations;
        Nonce nonce;
        std::uint64_t began = 0;
        std::uint64_t ended = kNever;  // kNever: the caller never learned the outcome
        std::optional<ChangeId> id;    // set if the write took effect
        std::optional<ErrorCode> refused;
    };
    enum class ReadKind : std::uint8_t { kGet, kStat, kChildren };
    struct Read {
        SessionId session;
        ReadKind kind = ReadKind::kGet;
        std::string path;
        bool latest = false;
        std::uint64_t began = 0;
        std::uint64_t ended = 0;
        bool found = false;
        std::string value;               // kGet only
        Stat stat;                       // kGet and kStat only
        std::vector<std::string> names;  // kChildren only
        std::optional<std::size_t> watch;
    };
    struct Watch {
        std::optional<EventKind> told;
        std::uint64_t told_at = kNever;
        std::size_t times = 0;
    };
    struct End {
        SessionId session;
        ChangeId id;
    };

    std::vector<Write> writes;
    std::vector<Read> reads;
    std::vector<Watch> watches;
    std::vector<End> ends;
    std::set<SessionId> suspended;  // sessions that were ever suspended
    // Sessions that were healthy at the end, and made a final read with Freshness::kLatest.
    std::set<SessionId> alive;
    std::uint64_t at = 0;
};

// Describes each violation in a sentence. If there are many, returns only the first ones.
std::vector<std::string> check_history(const History& history);

std::string to_string(const Operation& operation);

}  // namespace millrace::metadata
