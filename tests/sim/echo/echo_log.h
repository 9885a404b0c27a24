// SPDX-License-Identifier: Apache-2.0
//
// One replica's durable state: the highest epoch that it promised to follow, its records, and the epoch of the last
// leader that sent it a whole log. A change is durable once its call succeeds.
//
// Files: /echo/log (a header, then records appended in place) and /echo/promise. To replace one, the log writes and
// syncs a new file, renames it and syncs the directory. After a restart, reads may return unsynced data from the page
// cache, so recovery rewrites all records that pass their checks.
// Thread rule: executor-confined; one call at a time.
#pragma once

#include <memory>
#include <string>

#include "common/runtime/runtime.h"
#include "tests/sim/echo/echo_wire.h"

namespace millrace::sim::echo {

class Log {
public:
    static constexpr const char* kPath = "/echo/log";

    static Task<Result<std::unique_ptr<Log>>> open(Runtime runtime, Bugs bugs);

    std::uint64_t promised() const { return promised_; }
    std::uint64_t epoch() const { return epoch_; }
    const Records& records() const { return records_; }
    std::uint64_t last() const { return records_.size(); }

    // After kNoSpace nothing has changed, and the caller may retry. After any other error the process must restart.
    Task<Result<void>> promise(std::uint64_t epoch);
    Task<Result<void>> replace(std::uint64_t epoch, Records records);
    // REQUIRES: the records directly follow last().
    Task<Result<void>> append(Records records);

    // No call may be made afterwards.
    void close() { closed_ = true; }

    // The valid part of a log file. Tests also use it for their final check.
    struct Contents {
        std::uint64_t epoch = 0;
        Records records;
        std::uint64_t end = 0;  // the offset after the last good record
    };
    static Contents parse(Bytes bytes);

private:
    Log(Runtime runtime, Bugs bugs) : runtime_{runtime}, bugs_{bugs} {}
    Task<Result<void>> recover();
    Task<Result<Bytes>> read_file(std::string path);
    // Returns the new file, still open.
    Task<Result<std::unique_ptr<File>>> write_file(std::string path, ByteBuffer bytes);

    Runtime runtime_;
    Bugs bugs_;
    std::unique_ptr<DirectoryLock> lock_;
    std::unique_ptr<File> file_;
    std::uint64_t end_ = 0;
    std::uint64_t promised_ = 0;
    std::uint64_t epoch_ = 0;
    Records records_;
    bool closed_ = false;
    bool busy_ = false;
};

}  // namespace millrace::sim::echo
