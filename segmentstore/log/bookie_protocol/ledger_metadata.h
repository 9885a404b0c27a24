// SPDX-License-Identifier: Apache-2.0
//
// The value of a ledger's node in ZooKeeper: "BookieMetadataFormatVersion\t3\n", the length of a protobuf message as a
// varint, and the message. BookKeeper has written this version since 4.9. Pure; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"
#include "segmentstore/log/bookie_protocol/ids.h"

namespace millrace::bookkeeper {

enum class LedgerState : std::uint32_t { kOpen = 1, kInRecovery = 2, kClosed = 3 };
enum class DigestType : std::uint32_t { kCrc32 = 1, kMac = 2, kCrc32c = 3, kDummy = 4 };

struct LedgerMetadata {
    // The bookies that store the entries from `first` up to the start of the next ensemble.
    struct Ensemble {
        EntryId first{0};
        std::vector<BookieId> members;
        bool operator==(const Ensemble&) const = default;
    };

    std::uint32_t write_quorum = 0;
    std::uint32_t ensemble_size = 0;
    std::uint32_t ack_quorum = 0;
    LedgerState state = LedgerState::kOpen;
    // The total payload size and the last entry. Both are known once the ledger is closed.
    std::uint64_t length = 0;
    EntryId last = kNoEntry;
    std::vector<Ensemble> ensembles;
    DigestType digest = DigestType::kCrc32c;
    std::string password;
    std::int64_t created_ms = 0;                // ms since 1970; informational only
    std::map<std::string, std::string> custom;  // identifies the ledger's owner, for operators and tools
    std::int64_t creation_token = 0;            // 0 if there is none

    bool operator==(const LedgerMetadata&) const = default;
};

std::string encode_metadata(const LedgerMetadata& metadata);

// Drops unknown fields. Errors: kUnsupported (another format version), kCorrupt.
Result<LedgerMetadata> decode_metadata(std::string_view value);

}  // namespace millrace::bookkeeper
