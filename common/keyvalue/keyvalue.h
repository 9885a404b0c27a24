// SPDX-License-Identifier: Apache-2.0
//
// An ordered key-value store on the local disk, for state that is too large for memory or private to one process. A
// Store is one directory. The stores of a process share an Engine: cache, write buffers, background threads and a rate
// limit.
//
// Keys and values are byte strings. Keys sort lexicographically as unsigned bytes.
//
// A crash keeps a prefix of the batches, in the order of their write(), and never a part of a batch. The prefix
// includes every durable batch:
// - With StoreOptions::log, a write(kSynced) is durable when it returns, together with all batches before it.
// - Without it, only flush() guarantees durability. The store also persists batches in the background, in order.
//
// Any call can fail with:
// - kClosed: close() was called, or the process is over;
// - kUnavailable: the store has stopped, see Store::stopped();
// - kIo, kCorrupt (bytes on disk that fail their checks): the detail names the file if it is known. A failed read
//   affects nothing else. A failed write or flush stops the store;
// - kNoSpace with Fate::kNotApplied: less than StoreOptions::keep_free_bytes were free, and the store goes on. A write
//   that makes room fails only when the reserve is used up as well;
// - kNoSpace with Fate::kUnknown: the disk filled up during the write, and the store has stopped;
// - kTooLarge: above one of the bounds below; kInvalidArgument.
// Writes fail with Fate::kUnknown whenever the batch may still be there after the next open.
//
// Thread rule: an Engine and its functions: any thread. A Store, its snapshots and pins: the executor of the Runtime it
// was opened with; calls block threads of its BlockingPool, never the executor. Calls may overlap.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/purpose.h"
#include "common/base/result.h"
#include "common/keyvalue/write_batch.h"
#include "common/runtime/runtime.h"
#include "common/runtime/task.h"

namespace millrace::keyvalue {

inline constexpr std::size_t kKeyBytesMax = 64 * 1024;
inline constexpr std::size_t kValueBytesMax = 16 * 1024 * 1024;
inline constexpr std::size_t kBatchBytesMax = 256 * 1024 * 1024;
inline constexpr std::size_t kMultiGetKeysMax = 4096;
// Limits on a store's queued batches. A write beyond them fails with kUnavailable and is not applied. An empty queue
// accepts a batch of any size.
inline constexpr std::size_t kQueuedBatchesMax = 10'000;
inline constexpr std::size_t kQueuedBytesMax = 64 * 1024 * 1024;

enum class Durability : std::uint8_t {
    kBuffered,  // durable after the next flush() or kSynced write
    kSynced,    // durable when the write returns; kInvalidArgument unless the store has a log
};

struct Row {
    std::string key;
    std::string value;
    bool operator==(const Row&) const = default;
};

// A page ends at the first limit it reaches, but holds at least one row if any exists. Both limits must be >= 1.
struct PageLimit {
    std::size_t rows = 1000;
    std::size_t bytes = 1024 * 1024;
};

struct Page {
    std::vector<Row> rows;  // in key order
    // The start of the next page: pass it as `begin`, with the same `end`. Empty after the last page.
    std::optional<std::string> next;
};

// Returns the smallest key above all keys that begin with `prefix`, for use as a range's end; empty if there is none.
std::string end_of_prefix(std::string_view prefix);

class Reader {
public:
    virtual ~Reader() = default;

    // Returns nothing if the key does not exist.
    virtual Task<Result<std::optional<std::string>>> get(std::string key) = 0;
    // Returns the values in the order of `keys`, all as of one point in time. kTooLarge: more than kMultiGetKeysMax
    // keys.
    virtual Task<Result<std::vector<std::optional<std::string>>>> multi_get(std::vector<std::string> keys) = 0;
    // Returns the first rows of [begin, end), all as of one point in time. An empty `end` means no upper bound. An
    // unreadable row fails the call; it is never silently omitted.
    virtual Task<Result<Page>> scan(std::string begin, std::string end, PageLimit limit = {}) = 0;
};

// A point-in-time view of the store. It pins old values on disk, so keep it only for seconds. It may outlive the
// store's close(); its calls then return kClosed.
class Snapshot : public Reader {};

// A consistent set of the store's files, from which Restore can rebuild it. The files stay unchanged until this object
// is destroyed or the store closes (reads then return kClosed). The store frees no space meanwhile, so release the pin
// soon after the last read.
class PinnedFiles {
public:
    struct File {
        // A plain name, without a directory.
        std::string name;
        std::uint64_t size = 0;
        std::uint32_t crc32c = 0;
        // A shareable file, identified by name, size and checksum, never changes, so later pins of the same store may
        // share it. The other files, which are few and small, belong to this pin only.
        bool shareable = false;
    };

    virtual ~PinnedFiles() = default;

    virtual const std::vector<File>& files() const = 0;
    // Reads `length` bytes, or fewer at the end of the file. `file` is an index into files().
    virtual Task<Result<Bytes>> read(std::size_t file, std::uint64_t offset, std::size_t length) = 0;
};

// One store's current sizes, and its counters since it was opened.
struct Statistics {
    std::uint64_t unflushed_bytes = 0;  // in write buffers; on disk only in the log
    std::uint64_t file_bytes = 0;       // the total size of the immutable files
    std::uint64_t files = 0;
    std::uint64_t batches = 0;        // the number of batches written
    std::uint64_t groups = 0;         // groups of batches written together
    std::uint64_t slowed_writes = 0;  // writes that waited for background work
    std::uint64_t stuck_writes = 0;   // counts each full minute that a write waited
};

class Store : public Reader {
public:
    // Batches take effect, and become durable, in call order. Once the call returns, every later read sees the batch.
    // An empty batch is a write too: with kSynced, it makes all earlier batches durable. Concurrent synced writes share
    // one sync.
    virtual Task<Result<void>> write(WriteBatch batch, Durability durability, Purpose purpose = Purpose::kOrdinary) = 0;
    // Makes every batch durable whose write() was called before this call.
    virtual Task<Result<void>> flush() = 0;

    virtual Task<Result<std::unique_ptr<Snapshot>>> snapshot() = 0;
    // Flushes first: the files hold all batches whose write() has returned.
    virtual Task<Result<std::unique_ptr<PinnedFiles>>> pin_files() = 0;
    // Rewrites all files. In a store without a log, snapshots or pins, no file holds a replaced value or a removed key
    // afterwards.
    virtual Task<Result<void>> compact() = 0;
    // Verifies the checksums of all files. The log was already checked when the store was opened. kCorrupt names the
    // file.
    virtual Task<Result<void>> verify() = 0;

    virtual Task<Result<Statistics>> statistics() = 0;

    // Explains why ordinary writes are refused for lack of space; empty if they are accepted. Each write and each
    // check_free_space() updates it.
    virtual std::string lack_of_space() const = 0;
    // Checks the free space and refills the reserve as far as possible. Writes do the same.
    virtual Task<Result<void>> check_free_space() = 0;

    // The error (kIo, kNoSpace or kCorrupt) of the write, flush or background job that stopped the store. All later
    // calls return kUnavailable, because only open() can determine the state on disk.
    virtual std::optional<Error> stopped() const = 0;
    // Completes when the store stops, or with kClosed.
    virtual Task<Error> failed() = 0;

    // Refuses new calls, completes running ones, flushes unless stopped, and closes the files. Call flush() first if
    // you need its result. Must have completed before destruction. Idempotent.
    virtual Task<void> close() = 0;
};

struct StoreOptions {
    // The store creates this directory and its parents if needed, unless read_only is set. The directory must hold only
    // the store's files.
    std::string directory;
    // Enables the write-ahead log, which makes a batch durable with one sync. Use the same value on every open.
    bool log = false;
    // Writes fail with kInvalidArgument, and open() with kNotFound if there is no store. Still locks the directory.
    bool read_only = false;
    // With read_only: takes no lock and writes nothing, so the directory may be read-only. If another process has the
    // store open, files can disappear during a read, so an error does not prove damage.
    bool without_lock = false;
    // Whether batches may remove ranges; if not, they fail with kInvalidArgument. Turning it off speeds up scans: after
    // range removals, a scan reads everything twice, including removed rows, so that it cannot miss an unreadable row.
    // Use the same value on every open.
    bool removes_ranges = true;
    // The store starts a flush when its write buffer reaches this size.
    std::size_t write_buffer_bytes = 16 * 1024 * 1024;
    // Background writes bypass the page cache if the file system supports that.
    bool direct_io = true;
    // The store refuses ordinary writes when the file system has fewer free bytes than this.
    std::uint64_t keep_free_bytes = 16 * 1024 * 1024;
    // Disk space reserved for writes that free space, and for the store's own files, once the disk is full. 0: no
    // reserve.
    std::uint64_t reserve_bytes = 0;
};

// Rebuilds a store from pinned files. open() sees nothing until finish() has succeeded. One call at a time; destroy it
// before the Engine.
class Restore {
public:
    virtual ~Restore() = default;

    // Write one file at a time, sequentially from its start. kInvalidArgument: no pinned file can have this name.
    virtual Task<Result<void>> write(std::string name, Bytes piece) = 0;
    virtual Task<Result<void>> finish() = 0;
};

struct EngineOptions {
    // Shared by all stores.
    std::size_t cache_bytes = 64 * 1024 * 1024;
    // The limit for all write buffers together. Close to it, a write flushes the largest buffer.
    std::size_t write_buffers_bytes = 64 * 1024 * 1024;
};

class Engine {
public:
    virtual ~Engine() = default;  // destroy all its stores first

    // The runtime must outlive the store. Errors: kInUse (names the process that holds the directory), kCorrupt (names
    // the file), kUnsupported (another version or engine wrote the data), kNotFound, kNoSpace, kIo, kPermissionDenied.
    virtual Task<Result<std::unique_ptr<Store>>> open(Runtime runtime, StoreOptions options) = 0;
    // Errors: kAlreadyExists (the directory already holds a store), kInUse.
    virtual Task<Result<std::unique_ptr<Restore>>> restore(Runtime runtime, std::string directory) = 0;
    // Removes the store, any unfinished restore, and the directory. Succeeds if there is no store. Errors: kInUse.
    virtual Task<Result<void>> destroy(Runtime runtime, std::string directory) = 0;

    // Current use of the shared memory, for metrics.
    virtual std::size_t cache_bytes_used() const = 0;
    virtual std::size_t write_buffers_bytes_used() const = 0;
};

}  // namespace millrace::keyvalue
