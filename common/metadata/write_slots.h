// SPDX-License-Identifier: Apache-2.0
//
// Write slots reveal whether a write of unknown fate took effect (docs/formats/zookeeper.md). A slot is an
// ephemeral node that only its session writes. Every multi also stores its nonce in a slot. Until the slot is reused,
// its value shows whether that multi took effect, even if the multi left no other trace.
// This class does only the bookkeeping. The caller creates the nodes when the session begins, and reads a slot with
// Freshness::kLatest in the same session.
// Thread rule: the session's executor.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/metadata/metadata_store.h"

namespace millrace::metadata {

// The limit on a session's multis in flight. Further multis wait.
inline constexpr std::size_t kWritesInFlightMax = 32;

class WriteSlots {
public:
    static constexpr std::size_t kSlots = kWritesInFlightMax + kUnsettledMax;

    explicit WriteSlots(SessionId session) : session_{session} {}

    // The persistent ancestors of the slots. Create each separately, because another session may have created some.
    static std::vector<std::string> parents(SessionId session);
    // The multi that creates all slots.
    static std::vector<Operation> creation(SessionId session);

    bool full() const { return in_flight_ == kWritesInFlightMax; }
    // Takes a slot and appends the operation that stores `nonce` in it. REQUIRES: not full().
    void begin(Nonce nonce, std::vector<Operation>& operations);
    // ended() frees the slot of a multi whose outcome is known. unknown() keeps the slot for a later lookup.
    void ended(Nonce nonce);
    void unknown(Nonce nonce);
    // The path of the multi's slot, between unknown() and settled().
    std::optional<std::string> where(Nonce nonce) const;
    void settled(Nonce nonce);

    // Whether a slot's value is valid: empty or a nonce. Any other value is corrupt.
    static bool is_legal(const std::string& value);
    // Whether the slot's value is this nonce.
    static bool holds_nonce(const std::string& value, Nonce nonce);

private:
    enum class Use : std::uint8_t { kFree, kInFlight, kUnsettled };
    struct Slot {
        Use use = Use::kFree;
        Nonce nonce;
        std::uint64_t since = 0;
    };

    static std::string path_of_slot(SessionId session, std::size_t slot);
    Slot* find(Nonce nonce, Use use);
    std::size_t pick();

    SessionId session_;
    std::array<Slot, kSlots> slots_;
    std::size_t in_flight_ = 0;
    std::uint64_t last_ = 0;
};

}  // namespace millrace::metadata
