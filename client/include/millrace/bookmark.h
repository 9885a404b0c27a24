// SPDX-License-Identifier: Apache-2.0
//
// Bookmarks, for programs that read, compute and write. A bookmark is a named position that the server stores. It
// commits together with transactions on any streams, so a program that continues there after a crash neither loses nor
// repeats any output. For several readers, see GroupManager::join_with_bookmark().
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "millrace/event_reader.h"
#include "millrace/transaction.h"

namespace millrace {

struct BookmarkName {
    std::string scope;
    std::string bookmark;  // 1 .. 250 letters, digits, '.' and '-'

    std::string to_string() const { return scope + "/" + bookmark; }
    auto operator<=>(const BookmarkName&) const = default;
};

// The right to move a bookmark. It ends when any program opens the bookmark again.
// Only one thread may use it at a time.
class Bookmark {
public:
    virtual ~Bookmark() = default;

    // The positions of the last commit; none at first.
    virtual const std::vector<Position>& positions() const = 0;
    // The one in this stream, for ReaderOptions::position.
    std::optional<Position> position(const StreamName& stream) const {
        for (const Position& one : positions()) {
            if (one.stream == stream) return one;
        }
        return std::nullopt;
    }

    // Flushes up to 64 transactions of the same client. Then commits them and replaces all positions, or does neither.
    // Success is final and durable; the events become visible shortly afterwards, stream by stream.
    // After any error, open the bookmark again and read from its positions. After one with fate kUnknown you may
    // instead repeat the call with the same arguments. Errors: those of Transaction::flush(), kFenced (the bookmark was
    // opened again or deleted), kFailedPrecondition (a transaction was no longer open, or an earlier commit has
    // failed), kInvalidArgument (over 256 KiB of positions).
    virtual Result<void> commit(const std::vector<Transaction*>& transactions, std::vector<Position> positions) = 0;
};

struct BookmarkDescription {
    struct Stream {
        Position position;
        // From the position to the tail, including 8 per event. Empty for a group's reader, and if the stream was
        // deleted, does not fit the position, or is not readable for the caller.
        std::optional<std::int64_t> unread_bytes{};
    };

    std::string name;    // for a group's reader, that of the group
    std::string reader;  // empty unless it belongs to a group's reader
    std::vector<Stream> streams;
    std::optional<std::chrono::system_clock::time_point> committed_at;
    bool marked = false;  // a Flink job uses it, or has ended without a savepoint
};

// Every call fails with kNotFound if the scope does not exist.
class BookmarkManager {
public:
    virtual ~BookmarkManager() = default;

    // Creates the bookmark if it is missing, fences the program that had it open, and completes that program's last
    // commit. kFailedPrecondition: the scope has 1,000 bookmarks, or the bookmark is marked.
    virtual Result<std::unique_ptr<Bookmark>> open(const BookmarkName& name) = 0;
    // These two fence no program. The list is sorted by name.
    virtual Result<BookmarkDescription> describe(const BookmarkName& name) = 0;
    virtual Result<std::vector<BookmarkDescription>> list(const std::string& scope) = 0;
    // Completes the last commit, and fences the program that has the bookmark open.
    virtual Result<void> remove(const BookmarkName& name) = 0;
    // Clears a Flink job's mark and fences that job, so that any program can open the bookmark. Does nothing without a
    // mark.
    virtual Result<void> unmark(const BookmarkName& name) = 0;
};

}  // namespace millrace
