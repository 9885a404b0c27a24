// SPDX-License-Identifier: Apache-2.0
//
// Connections to the bookies that store the logs' entries. The callers handle quorums, ordering and ownership, of which
// bookies know nothing (docs/internals/decisions/ledger.md).
// Thread rule: one executor. Lifetime: Bookies::close() must have completed before destruction; it ends every call.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/purpose.h"
#include "common/base/result.h"
#include "common/runtime/deadline.h"
#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"
#include "common/runtime/task.h"
#include "segmentstore/log/bookie_protocol/entry.h"
#include "segmentstore/log/ledger/ids.h"

namespace millrace::ledger {

using bookkeeper::encode_entry;
using bookkeeper::Entry;

enum class Fence : std::uint8_t {
    kNo,
    // The bookie refuses the ledger's ordinary adds from now on. This is guaranteed only if the read returns an entry.
    kYes,
};

// Unlike is_transient(), this leaves out kTimedOut: a connection may outlast a late answer.
inline bool ends_connection(const Error& error) {
    return error.is(ErrorCode::kUnavailable) || error.is(ErrorCode::kClosed);
}

// A connection that several logs share. When it breaks, all its calls fail, and connect() creates a new one. The bookie
// may have lost data in between, so callers must verify its earlier answers on the new connection.
class BookieConnection {
public:
    virtual ~BookieConnection() = default;

    virtual const BookieId& bookie() const = 0;
    virtual bool is_open() const = 0;

    // Calls `done` when the bookie has the entry on disk, and never inside this call or close(). `encoded` is shared
    // until then. Calls overlap. Every entry goes to three bookies, so a coroutine for each would be a large cost.
    // A full bookie takes an entry that makes room from its reserve.
    // Errors: kFenced [not applied], kNoSpace (the bookie takes no new entries) [not applied], kPermissionDenied
    // (another cluster's ledger), kIo [unknown], kUnavailable [unknown; the connection is over].
    using Added = UniqueFunction<void(Result<void>)>;
    virtual void begin_add(LedgerId ledger, EntryId entry, std::vector<Bytes> encoded, Purpose purpose, Added done) = 0;
    Task<Result<void>> add(LedgerId ledger, EntryId entry, std::vector<Bytes> encoded,
                           Purpose purpose = Purpose::kOrdinary) {
        OneShot<Result<void>> added;
        begin_add(ledger, entry, std::move(encoded), purpose,
                  [&added](Result<void> result) { added.set(std::move(result)); });
        co_return co_await added.wait();
    }

    // kNoEntry asks for the last entry that this bookie has. The digest has been checked.
    // Errors: kNotFound (it has no such entry, or nothing of the ledger), kCorrupt, kPermissionDenied, kIo (it does not
    // know), kUnavailable (the connection is over).
    virtual Task<Result<Entry>> read(LedgerId ledger, EntryId entry, Fence fence) = 0;

    // Ends every call. The next connect() makes another connection.
    virtual void close() = 0;
};

// Another loop that wants a connection of its own.
struct LaneSite {
    const Runtime& runtime;
    Gate& gate;  // belongs to that loop, which closes the connection first
    const std::function<bool(ByteStream&, const Executor&)>& move;  // see OtherLoops
};

class Bookies {
public:
    virtual ~Bookies() = default;

    // Bookies that are registered and take new entries, as far as this process knows.
    virtual std::vector<BookieId> writable() const = 0;
    // Whether logs should leave this bookie although it still works. writable() does not list it.
    virtual bool is_retiring(const BookieId& /*bookie*/) const { return false; }
    // Whether a bookie needs the disk space that this ledger keeps in use.
    virtual bool is_pinning(LedgerId /*ledger*/) const { return false; }
    // Bookies with the same host tend to fail together.
    virtual std::string host_of(const BookieId& bookie) const { return bookie; }
    // So do those of a zone. Empty: the bookie has none, and shares it with no other.
    virtual std::string zone_of(const BookieId& /*bookie*/) const { return {}; }

    // The open connection to this bookie, or a new one. kUnavailable names the bookie, its address and the reason;
    // kClosed.
    virtual Task<Result<std::shared_ptr<BookieConnection>>> connect(BookieId bookie, Deadline deadline) = 0;
    // Makes a further connection to where connect() last led. It belongs to the site's loop, and the bookie has
    // answered on it. Ends within seconds.
    virtual Task<Result<std::shared_ptr<BookieConnection>>> open_lane(BookieId /*bookie*/, LaneSite /*site*/) {
        co_return Error{ErrorCode::kUnsupported, "these bookies take only one connection"};
    }

    virtual Task<void> close() = 0;
};

}  // namespace millrace::ledger
