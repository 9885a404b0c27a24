// SPDX-License-Identifier: Apache-2.0
//
// Key-value tables: durable sorted maps with conditional updates (docs/use/tables.md). These are the tables that the
// Java client calls KeyValueTable.
#pragma once

#include <chrono>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/result.h"

namespace millrace {

inline constexpr std::size_t kMaxTableKeyBytes = 256;  // primary and secondary key together
inline constexpr std::size_t kMaxTableValueBytes = 1'040'384;
inline constexpr std::size_t kMaxTableBatchKeys = 256;
inline constexpr std::size_t kMaxTableBatchBytes = 8 * 1024 * 1024;  // keys and values

struct TableName {
    std::string scope;
    std::string table;

    std::string to_string() const { return scope + "/" + table; }
    auto operator<=>(const TableName&) const = default;
    // "scope/table". kInvalidArgument says what is wrong.
    static Result<TableName> parse(std::string_view text);
};

// A table's configuration cannot change after creation.
struct TableConfig {
    int partitions = 4;  // 1 .. 4,096
    int primary_key_bytes = 64;
    int secondary_key_bytes = 0;

    bool operator==(const TableConfig&) const = default;
    // kInvalidArgument names the limit that is exceeded.
    Result<void> check() const;
};

// The primary key chooses the partition. The client pads each part with zero bytes to the table's length, so "a" and
// "a\0" are the same key.
struct TableKey {
    std::string primary;
    std::string secondary = {};

    auto operator<=>(const TableKey&) const = default;
    // Returns the key without trailing zero bytes. Use it for text keys that a table returned.
    TableKey trimmed() const;
};

// The version of an entry, which changes with every put. It also serves as the condition of an update.
struct TableVersion {
    std::int64_t partition = 0;
    std::int64_t number = INT64_MIN;

    // The condition that always holds, and the condition that the key does not exist.
    static constexpr TableVersion any() { return {}; }
    static constexpr TableVersion absent() { return {0, -1}; }

    bool operator==(const TableVersion&) const = default;
    // "PARTITION:NUMBER", as in Java's Version.toString(). Only the versions of entries can be parsed.
    std::string to_string() const;
    static Result<TableVersion> parse(std::string_view text);
};

struct TableEntry {
    TableKey key;  // padded with zero bytes to the table's key lengths
    std::string value;
    TableVersion version;
};

struct TablePut {
    TableKey key;
    std::string value;
    TableVersion expected = TableVersion::any();
};

struct TableRemoval {
    TableKey key;
    TableVersion expected = TableVersion::any();
};

// Selects entries; the default selects all.
struct TableScan {
    // Only entries with this primary key. If it is set, the three bounds below apply to the secondary key, otherwise to
    // the primary key.
    std::optional<std::string> primary = {};
    std::string prefix = {};
    std::optional<std::string> from = {};  // inclusive
    std::optional<std::string> to = {};    // inclusive
    bool keys_only = false;                // leaves the values empty
};

// Returns entries in the byte order of their keys. A scan is not a snapshot: it returns each key that exists throughout
// exactly once, and may or may not see concurrent changes. Not thread-safe.
class TableIterator {
public:
    virtual ~TableIterator() = default;
    // Empty at the end. After an error, another call continues at the same place.
    virtual Result<std::optional<TableEntry>> next() = 0;
};

struct TableOptions {
    // How long a request is retried. 1 ms .. 1 h. A request gets 60 s more while a cluster moves its partition.
    std::chrono::milliseconds timeout{30'000};
};

// A successful update is durable, and every later read sees it. Errors:
//   kVersionMismatch     a condition does not hold; the request has certainly changed nothing
//   kInvalidArgument     a key is too long, or a batch is empty, repeats a key or has several primary keys
//   kTooLarge            a value or a batch exceeds its limit
//   kFailedPrecondition  the table holds the states of a group, and only its workers can change it
//   kNotFound            the table was deleted; this object never reaches a new table of the same name
//   kUnavailable         the timeout has passed, or the outcome is unknown
// The client repeats a request whose reply is lost, and an update still takes effect at most once. After an error with
// Fate::kUnknown, read the key to find out whether it has.
class Table {
public:
    // Rejects new requests and waits for those in flight.
    virtual ~Table() = default;

    virtual TableConfig config() const = 0;
    // Set if the table holds the states of workers (docs/use/state.md): their group as SCOPE/GROUP when the table was
    // opened, or an empty string if the group had freed it. Such a table has keys of any length, without padding, and a
    // scan returns those that are stored under a hash out of order.
    virtual std::optional<std::string> group() const = 0;

    // Empty if the key does not exist.
    virtual Result<std::optional<TableEntry>> get(const TableKey& key) = 0;
    // Returns the new version.
    virtual Result<TableVersion> put(const TableKey& key, std::string_view value,
                                     TableVersion expected = TableVersion::any()) = 0;
    // Without a condition, removing a missing key succeeds.
    virtual Result<void> remove(const TableKey& key, TableVersion expected = TableVersion::any()) = 0;

    // A batch takes effect wholly or not at all. All its keys must have the same primary key.
    virtual Result<std::vector<TableVersion>> put_all(const std::vector<TablePut>& batch) = 0;
    virtual Result<void> remove_all(const std::vector<TableRemoval>& batch) = 0;

    virtual Result<std::unique_ptr<TableIterator>> scan(const TableScan& scan = {}) = 0;
    // The number of entries. It is an estimate for a table of states with over 10,000 timers or expiring keys.
    virtual Result<std::uint64_t> size() = 0;

    // The functions below start a request and return. They block while 1,024 requests or 64 MiB are in flight, except
    // in a callback. Requests in flight take effect in any order, and those that wait for one partition travel
    // together. The table calls `done` exactly once, on the client's thread, with the result or any error. It must not
    // block, but it may start further requests.
    template <class T>
    using Done = std::function<void(Result<T>)>;
    virtual void get_async(const TableKey& key, Done<std::optional<TableEntry>> done) = 0;
    virtual void put_async(const std::vector<TablePut>& batch, Done<std::vector<TableVersion>> done) = 0;
    virtual void remove_async(const std::vector<TableRemoval>& batch, Done<void> done) = 0;
    // Waits until no such request is in flight and all callbacks have returned. Fails only if a callback calls it.
    virtual Result<void> wait() = 0;
};

// Every function fails with kNotFound if the scope or the table does not exist.
class TableManager {
public:
    virtual ~TableManager() = default;

    // Returns false if the table already existed; it keeps its configuration.
    virtual Result<bool> create(const TableName& table, const TableConfig& config = {}) = 0;
    virtual Result<std::vector<std::string>> list(const std::string& scope) = 0;  // sorted
    virtual Result<std::unique_ptr<Table>> open(const TableName& table, TableOptions options = {}) = 0;
    // Deletes the table with all its entries. kFailedPrecondition: it holds the states of a group.
    virtual Result<void> remove(const TableName& table) = 0;
};

}  // namespace millrace
