// SPDX-License-Identifier: Apache-2.0
//
// What a server or a cluster remembers of its chain of links in long-term storage
// (docs/formats/storage-directory.md#the-history-of-a-storage). The record lies with the logs' metadata, so a copy or a
// rollback of those copies or rolls back the record too.
#pragma once

#include <compare>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/runtime/task.h"

namespace millrace::storage {

struct HistoryLink {
    std::uint64_t number = 0;  // 0: none
    std::uint64_t nonce = 0;
    auto operator<=>(const HistoryLink&) const = default;
};

struct HistoryMember {
    std::uint32_t node = 0;
    std::uint64_t place = 0;  // the same only for one data directory and one storage during one boot
    bool runs = false;        // it has not stopped cleanly
    bool operator==(const HistoryMember&) const = default;
};

struct HistoryRecord {
    // The bound of each list. The oldest entries leave first.
    static constexpr std::size_t kEntriesMax = 256;

    std::uint64_t sequence = 0;        // rises with each write
    HistoryLink newest;                // it exists, and its writer saw no rival afterwards
    std::string writer;                // of `newest`, for messages
    std::uint64_t wanted = 0;          // a starting process waits for a link with at least this number
    std::vector<HistoryLink> planned;  // later links that may exist, in rising order
    std::vector<std::uint64_t> heard;  // the questions that the writer of `newest` saw
    std::vector<HistoryMember> members;

    std::uint64_t next_number() const { return (planned.empty() ? newest : planned.back()).number + 1; }
    // Whether another history has written this link after the two parted.
    bool is_foreign(HistoryLink link) const;
    bool operator==(const HistoryRecord&) const = default;
};

ByteBuffer encode_history_record(const HistoryRecord& record);
// kCorrupt, kUnsupported (a newer version).
Result<HistoryRecord> decode_history_record(ByteView bytes);

// The contents of every document in the chain's folder: a text for people.
ByteBuffer encode_history_note(std::string_view text);
// kCorrupt, kUnsupported.
Result<std::string> decode_history_note(ByteView bytes);

struct StoredHistory {
    HistoryRecord record;
    std::optional<std::int64_t> version;  // empty: no record exists
};

// Keeps the record. Calls fail at once while it is unreachable. Thread rule: one executor.
class HistoryKeeper {
public:
    virtual ~HistoryKeeper() = default;

    // Whether several processes share the record.
    virtual bool is_shared() const = 0;
    // The result may be stale for a few seconds; only a successful write proves that it was not.
    virtual Task<Result<StoredHistory>> read() = 0;
    // Durably replaces `stored.version`, and returns the new version. kVersionMismatch: another process was faster.
    virtual Task<Result<std::int64_t>> write(StoredHistory stored) = 0;
    // Whether another process may have written since the last read().
    virtual bool may_have_changed() const { return false; }
    // `wake` runs when may_have_changed() becomes true, but not after the keeper's destruction.
    virtual void on_change(std::function<void()> /*wake*/) {}
};

}  // namespace millrace::storage
