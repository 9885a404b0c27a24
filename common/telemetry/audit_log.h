// SPDX-License-Identifier: Apache-2.0
//
// The files of the audit log (docs/formats/audit.md).
//
// A change has one line, which names its result, but a crash must not leave a change without a line. So the change
// first takes a slot in the file `pending`, which holds its line with the result "unknown". The slot becomes free once
// the real line is durable, and a start copies the lines of all other slots. That file has its blocks already, so
// deletions still run on a full disk, until all slots are taken.
//
// Thread rule: the runtime's executor, except for note(), refused() and executor().
// Lifetime: close() must have completed before destruction.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "common/base/recent.h"
#include "common/runtime/gate.h"
#include "common/runtime/permits.h"
#include "common/runtime/runtime.h"
#include "common/telemetry/audit.h"
#include "common/telemetry/metrics.h"

namespace millrace::audit {

struct AuditOptions {
    std::string directory;
    // At this size, the file of changes counts as a full disk.
    std::uint64_t changes_bytes_max = 1ull << 30;
    // At this size, the file of a Trail replaces its predecessor.
    std::uint64_t refusals_bytes_max = 16 << 20;
    // The log then never stops a change. At half of changes_bytes_max the file of changes replaces its predecessor, and
    // on a full disk a change takes the slot of the oldest unwritten line.
    bool drops_oldest = false;
};

struct AuditMetrics {
    telemetry::Gauge& room =
        telemetry::gauge("millrace_audit_room_bytes", "Bytes left for changes in the audit log, under audit-bytes-max");
    telemetry::Gauge& unwritten = telemetry::gauge("millrace_audit_unwritten_count",
                                                   "Finished changes whose lines the audit log cannot write now");
    telemetry::Counter& omitted =
        telemetry::counter("millrace_audit_refusals_omitted_total", "Refusals without a line of their own");
};

class AuditLog {
public:
    static constexpr std::size_t kSlots = 512;
    static constexpr std::size_t kSlotBytes = 2048;
    static constexpr std::chrono::minutes kRefusalsPeriod{1};
    static constexpr std::uint64_t kRefusalsPerHost = 100;
    static constexpr std::uint64_t kRefusalsPerPeriod = 1000;
    // For the other trails. A source is a user at a host, with one object.
    static constexpr std::uint64_t kNotesPerSource = 10;
    static constexpr std::uint64_t kNotesPerPeriod = 2000;
    static constexpr std::chrono::hours kOpenedLineEvery{1};

    // Writes the lines of the changes that a crash has interrupted, if there is space.
    // Errors: kInUse (another server has the directory), kUnsupported (a newer version wrote a slot), those of Disk.
    static Task<Result<std::unique_ptr<AuditLog>>> open(Runtime runtime, AuditOptions options);
    // REQUIRES: every begin() has had its end().
    Task<void> close();

    const Executor& executor() const { return runtime_.executor; }

    // Completes once the entry is durable, and returns its slot. kUnavailable: do not make the change.
    Task<Result<std::size_t>> begin(Entry entry);
    // Completes once the line is durable. After an error the line keeps its slot, and the log retries every second.
    Task<Result<void>> end(std::size_t slot, Outcome outcome);
    // The line reaches the disk within a second.
    void note(Trail trail, const Entry& entry, const Outcome& outcome);
    void refused(const Entry& entry, std::string_view reason) {
        note(Trail::kRefusals, entry, {Outcome::Kind::kRefused, std::string{reason}});
    }

    // Says why lines cannot be written. Empty if they can.
    std::string trouble() const;
    // Whether changes use up the slots.
    bool is_stuck() const { return !changes_trouble_.empty(); }

private:
    struct Slot {
        std::string head;  // the line up to its result; empty if the slot is free
        std::string line;  // the whole line, once the change has ended
    };

    struct Tally {
        using Source = std::tuple<std::string, std::string, std::string>;  // host, user and object
        std::string unwritten;
        std::map<Source, std::uint64_t> by_source;  // of this period; only sources that have a line
        std::uint64_t lines = 0;                    // of this period
        std::uint64_t of_others = 0;                // omitted, and not in by_source
    };

    AuditLog(Runtime runtime, AuditOptions options) : runtime_{runtime}, options_{std::move(options)} {}

    std::string path_of(std::string_view name) const { return options_.directory + "/" + std::string{name}; }
    Task<Result<void>> recover();
    Task<void> run();
    Task<Result<void>> write_changes();
    Task<void> write_trail(Trail trail, bool ends_period);
    // REQUIRES: the caller holds writing_.
    Task<Result<void>> append_finished();
    // At `bytes_max`, NAME.jsonl replaces NAME.1.jsonl.
    Task<Result<void>> append_rotating(std::string name, std::string lines, std::uint64_t bytes_max);
    // Appends and syncs whole lines. kNoSpace: the file would exceed `bytes_max`.
    Task<Result<void>> append(std::string_view name, std::string lines, std::uint64_t bytes_max);
    Task<std::uint64_t> size_of(std::string_view name);

    const Runtime runtime_;
    const AuditOptions options_;
    AuditMetrics metrics_;
    std::unique_ptr<DirectoryLock> lock_;
    std::unique_ptr<File> pending_;
    std::vector<Slot> slots_{kSlots};
    std::vector<std::size_t> finished_;  // the slots that have a line, oldest first
    std::string changes_trouble_;
    std::array<std::string, 4> trail_troubles_;
    // One file operation at a time, because only one of two concurrent syncs learns of a failed write.
    Permits writing_{1};
    Signal closing_;
    Gate gate_;

    // Any thread, under the mutex.
    std::mutex tallies_mutex_;
    std::array<Tally, 4> tallies_;                        // by Trail
    Recent<std::string, MonotonicTime> opened_{4 << 20};  // when an entry of kStreams had its last line
};

// Makes the calls of audit.h use this log, or none. REQUIRES: no change() is running.
void use_in_process(AuditLog* log);

// Returns the line in a slot, or nothing if the slot is free or torn. kUnsupported: it has a newer version.
Result<std::optional<std::string>> decode_slot(std::string_view slot);
// REQUIRES: the line fits.
std::string encode_slot(std::string_view line);

}  // namespace millrace::audit
