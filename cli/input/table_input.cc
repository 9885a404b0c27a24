// SPDX-License-Identifier: Apache-2.0
#include "cli/input/table_input.h"

#include <condition_variable>
#include <mutex>
#include <optional>
#include <unordered_set>

#include "server/os/files.h"

namespace millrace::cli {
namespace {

Result<Descriptor> open_table_input(const std::string& path) {
    if (path == "-") return Descriptor{kStandardInput, false};
    return open_for_reading(path);
}

class TableLoader {
public:
    explicit TableLoader(Table& table) : table_{table} {}

    // Returns false once any line has failed.
    bool put(std::uint64_t line, TablePut entry) {
        // Two keys with one hash only wait for each other.
        const TableKey parts = entry.key.trimmed();
        const std::size_t key =
            31 * std::hash<std::string>{}(parts.primary) + std::hash<std::string>{}(parts.secondary);
        {
            // Requests in flight may be reordered, so wait for the previous line with the same key.
            std::unique_lock lock{mutex_};
            answered_.wait(lock, [&] { return !in_flight_.contains(key); });
            if (error_) return false;
            in_flight_.insert(key);
        }
        table_.put_async({std::move(entry)}, [this, line, key](const Result<std::vector<TableVersion>>& result) {
            if (!result) fail(line, result.error());
            const std::lock_guard lock{mutex_};
            in_flight_.erase(key);
            if (result) ++stored_;
            answered_.notify_all();
        });
        return true;
    }

    void fail(std::uint64_t line, const Error& error) {
        const std::lock_guard lock{mutex_};
        if (error_ && failed_line_ < line) return;
        error_ = error;
        failed_line_ = line;
    }

    Result<std::uint64_t> finish() {
        MR_TRY_VOID(table_.wait());
        if (!error_) return stored_;
        return Error{error_->code(),
                     "line " + std::to_string(failed_line_) + ": " + error_->detail() +
                         ". All earlier lines are stored, and some later ones may be",
                     error_->fate()};
    }

private:
    Table& table_;
    std::mutex mutex_;
    std::condition_variable answered_;
    std::unordered_set<std::size_t> in_flight_;  // the hashes of keys
    std::uint64_t stored_ = 0;
    std::optional<Error> error_;
    std::uint64_t failed_line_ = 0;
};

}  // namespace

Result<std::string> read_table_value(const std::string& path) {
    MR_TRY(const Descriptor input, open_table_input(path));
    std::string value(kMaxTableValueBytes + 1, '\0');
    for (std::size_t filled = 0; filled < value.size();) {
        MR_TRY(const std::size_t got, read_some(input.number(), value.data() + filled, value.size() - filled));
        if (got == 0) return value.substr(0, filled);
        filled += got;
    }
    return Error{ErrorCode::kTooLarge,
                 "the value is too long; a table allows at most " + std::to_string(kMaxTableValueBytes) + " bytes"};
}

Result<LoadedRows> load_table_rows(Table& table, TableText text, std::optional<RowFormat> format,
                                   const std::string& path) {
    MR_TRY(const Descriptor input, open_table_input(path));
    TableRows rows{[&](char* into, std::size_t size) { return read_some(input.number(), into, size); }, text, format};
    TableLoader loader{table};
    while (true) {
        auto entry = rows.next();
        if (!entry) loader.fail(rows.number(), entry.error());
        if (!entry || !*entry || !loader.put(rows.number(), std::move(**entry))) break;
    }
    MR_TRY(const std::uint64_t count, loader.finish());
    return LoadedRows{count, rows.remark()};
}

}  // namespace millrace::cli
