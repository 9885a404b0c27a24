// SPDX-License-Identifier: Apache-2.0
#include "common/telemetry/audit_log.h"

#include <algorithm>
#include <array>
#include <utility>

#include "common/base/crc32c.h"
#include "common/base/text.h"
#include "common/telemetry/json_line.h"
#include "common/telemetry/log.h"

namespace millrace::audit {
namespace {

constexpr std::string_view kChangesFile = "changes.jsonl";
constexpr std::string_view kRefusalsFile = "refusals.jsonl";
constexpr std::array kTrails{Trail::kRefusals, Trail::kLogins, Trail::kOffsets, Trail::kStreams};
constexpr std::string_view kPendingFile = "pending";
constexpr std::string_view kResultKey = ",\"result\":";
constexpr std::chrono::seconds kWriteEvery{1};
// One append has a line for each slot, or the refusals of one period, so only this much of a file can be unsynced.
constexpr std::uint64_t kTailBytes = 2 * AuditLog::kRefusalsPerPeriod * AuditLog::kSlotBytes;

std::string name_of_trail(Trail trail) {
    return std::array{"refusals", "logins", "offsets", "streams"}.at(static_cast<std::size_t>(trail));
}
std::uint64_t lines_per_source(Trail trail) {
    return trail == Trail::kRefusals ? AuditLog::kRefusalsPerHost : AuditLog::kNotesPerSource;
}

void add_field(std::string& line, std::string_view key, std::string_view value, std::size_t bytes_max) {
    line.append(",\"").append(key).append("\":");
    if (value.empty()) {
        line += "null";
    } else {
        telemetry::append_json_string(line, value, bytes_max);
    }
}

// gRPC writes "ipv4:10.0.0.7:40112" and "ipv6:%5B::1%5D:40112".
std::string plain_peer(std::string peer) {
    if (peer.starts_with("ipv4:") || peer.starts_with("ipv6:")) peer.erase(0, 5);
    if (peer.starts_with("%5B")) peer.replace(0, 3, "[");
    if (const std::size_t at = peer.find("%5D"); at != peer.npos) peer.replace(at, 3, "]");
    return peer;
}

// The limits of all fields add up to 1,800 bytes, so a line fits into a slot.
std::string head_of(WallTime time, std::string_view id, const Entry& entry) {
    std::string line = R"({"time":")" + telemetry::utc_text(time.time_since_epoch().count()) + "\"";
    if (!id.empty()) add_field(line, "id", id, 16);
    add_field(line, "user", entry.user, 260);
    add_field(line, "peer", plain_peer(entry.peer), 64);
    add_field(line, "action", entry.action, 60);
    add_field(line, "object", entry.object, 550);
    add_field(line, "detail", entry.detail, 550);
    return line;
}

std::string line_of(std::string head, const Outcome& outcome) {
    constexpr std::array<std::string_view, 4> kWords{"done", "failed", "unknown", "refused"};
    add_field(head, "result", kWords.at(static_cast<std::size_t>(outcome.kind)), 10);
    add_field(head, "reason", outcome.reason, 290);
    return head + "}\n";
}

// Returns the last kTailBytes of the file, after it has removed the broken lines of an interrupted append.
Task<Result<std::string>> mend_tail(File& file) {
    MR_CO_TRY(const std::uint64_t size, co_await file.size());
    const std::uint64_t begin = size - std::min(size, kTailBytes);
    std::string tail(size - begin, '\0');
    MR_CO_TRY_VOID(co_await file.read_at(begin, std::as_writable_bytes(std::span{tail})));
    const auto start_of_line = [&tail](std::size_t at) {
        const std::size_t end = tail.rfind('\n', at);
        return end == tail.npos ? 0 : end + 1;
    };
    tail.resize(start_of_line(tail.npos));
    if (begin + tail.size() < size) MR_CO_TRY_VOID(co_await file.truncate(begin + tail.size()));
    // After a loss of power, a block that was not written reads as zeros. Blanks keep the whole lines after it.
    for (std::size_t hole = tail.find('\0'); hole != tail.npos; hole = tail.find('\0', hole)) {
        const std::size_t from = start_of_line(hole);
        const std::string blanks(tail.find('\n', hole) - from, ' ');
        MR_CO_TRY_VOID(co_await file.write_at(begin + from, as_bytes(blanks)));
        tail.replace(from, blanks.size(), blanks);
    }
    // A killed process may have left lines in the page cache only.
    MR_CO_TRY_VOID(co_await file.sync());
    co_return tail;
}

void note_trouble(std::string& trouble, const Result<void>& written) {
    if (!written && trouble.empty()) MR_LOG_ERROR("the audit log cannot be written", {"reason", written.error()});
    trouble = written ? "" : "the audit log cannot be written: " + written.error().detail();
}

}  // namespace

std::string encode_slot(std::string_view line) {
    std::string slot = "1 " + std::string{line};
    slot.insert(0, hex_digits(crc32c(as_bytes(slot)), 8) + " ");
    MR_CHECK(slot.size() <= AuditLog::kSlotBytes);
    slot.resize(AuditLog::kSlotBytes, '\0');
    return slot;
}

Result<std::optional<std::string>> decode_slot(std::string_view slot) {
    slot = slot.substr(0, slot.find('\0'));
    const std::optional<std::uint64_t> check = parse_hex_digits(take_until(slot, ' '));
    if (slot.empty() || check != crc32c(as_bytes(slot))) return std::optional<std::string>{};
    if (take_until(slot, ' ') != "1" || !slot.ends_with("}\n") || slot.find(kResultKey) == slot.npos)
        return Error{ErrorCode::kUnsupported, "a newer version of Millrace has left a change in the file 'pending'"};
    return std::optional<std::string>{slot};
}

Task<Result<std::unique_ptr<AuditLog>>> AuditLog::open(Runtime runtime, AuditOptions options) {
    std::unique_ptr<AuditLog> log{new AuditLog{runtime, std::move(options)}};
    MR_CO_TRY_VOID(co_await log->recover());
    (void)co_await log->write_changes();
    log->gate_.spawn(runtime.executor, [self = log.get()] { return self->run(); });
    co_return log;
}

Task<Result<void>> AuditLog::recover() {
    Disk& disk = runtime_.disk;
    MR_CO_TRY_VOID(co_await disk.create_directories(options_.directory));
    MR_CO_TRY(lock_, co_await disk.lock_directory(options_.directory));
    MR_CO_TRY(pending_, co_await disk.open(path_of(kPendingFile), {.mode = OpenMode::kCreate}));
    std::string slots(kSlots * kSlotBytes, '\0');
    MR_CO_TRY(const std::size_t size, co_await pending_->read_at(0, std::as_writable_bytes(std::span{slots})));
    if (size < slots.size()) MR_CO_TRY_VOID(co_await pending_->write_and_sync(0, as_bytes(slots)));
    for (const Trail trail : {Trail::kLogins, Trail::kOffsets, Trail::kStreams}) {
        const std::string name = name_of_trail(trail) + ".jsonl";
        if (co_await size_of(name) == 0) continue;
        MR_CO_TRY(const auto file, co_await disk.open(path_of(name), {.mode = OpenMode::kCreate}));
        MR_CO_TRY_VOID(co_await mend_tail(*file));
    }
    std::string written;
    for (const std::string_view name : {kRefusalsFile, kChangesFile}) {
        MR_CO_TRY(const auto file, co_await disk.open(path_of(name), {.mode = OpenMode::kCreate}));
        MR_CO_TRY(written, co_await mend_tail(*file));
    }
    MR_CO_TRY_VOID(co_await disk.sync_directory(options_.directory));
    const std::string empty(kSlotBytes, '\0');
    for (std::size_t slot = 0; slot < kSlots; ++slot) {
        MR_CO_TRY(const auto line, decode_slot(std::string_view{slots}.substr(slot * kSlotBytes, kSlotBytes)));
        if (!line) continue;
        std::string head = line->substr(0, line->rfind(kResultKey));
        if (written.find(head) != written.npos) {
            MR_CO_TRY_VOID(co_await pending_->write_and_sync(slot * kSlotBytes, as_bytes(empty)));
            continue;
        }
        slots_[slot] = {std::move(head), *line};
        finished_.push_back(slot);
    }
    // A line begins with its time.
    std::ranges::sort(finished_, {}, [this](std::size_t slot) { return slots_[slot].head; });
    co_return ok();
}

Task<void> AuditLog::run() {
    Clock& clock = runtime_.clock;
    MonotonicTime period_ends = clock.now() + kRefusalsPeriod;
    while (!gate_.closed()) {
        // An operator may have moved the file away.
        const std::uint64_t size = std::min(co_await size_of(kChangesFile), options_.changes_bytes_max);
        metrics_.room.set(options_.drops_oldest ? telemetry::Gauge::kNotKnown
                                                : static_cast<double>(options_.changes_bytes_max - size));
        if (!gate_.closed()) co_await closing_.wait_until(clock, clock.now() + kWriteEvery);
        if (!finished_.empty()) (void)co_await write_changes();
        const bool ends_period = clock.now() >= period_ends;
        if (ends_period) period_ends = clock.now() + kRefusalsPeriod;
        for (const Trail trail : kTrails) co_await write_trail(trail, ends_period);
    }
}

Task<void> AuditLog::close() {
    gate_.shut();
    closing_.notify_all();
    co_await gate_.close();
    (void)co_await write_changes();
    for (const Trail trail : kTrails) co_await write_trail(trail, true);
}

Task<Result<std::size_t>> AuditLog::begin(Entry entry) {
    const auto refusal = [](const std::string& why) {
        return Error{ErrorCode::kUnavailable, "the change did not run, because " + why};
    };
    const auto is_free = [](const Slot& slot) { return slot.head.empty(); };
    if (options_.drops_oldest && is_stuck() && std::ranges::none_of(slots_, is_free)) {
        const Permits::Permit permit = co_await writing_.take();
        if (!finished_.empty()) {
            slots_[finished_.front()] = {};
            finished_.erase(finished_.begin());
        }
    }
    const auto free = std::ranges::find_if(slots_, is_free);
    if (free == slots_.end()) {
        co_return refusal(is_stuck() ? changes_trouble_ + ". Free some space, or move changes.jsonl out of audit-dir"
                                     : std::to_string(kSlots) + " changes are running; try again");
    }
    const auto slot = static_cast<std::size_t>(free - slots_.begin());
    free->head = head_of(runtime_.clock.wall_now(), hex_digits(runtime_.random.next(), 16), entry);
    const std::string bytes =
        encode_slot(line_of(free->head, {Outcome::Kind::kUnknown, "the server stopped before it recorded the result"}));
    std::optional<Permits::Permit> permit{co_await writing_.take()};
    const Result<void> written = co_await pending_->write_and_sync(slot * kSlotBytes, as_bytes(bytes));
    permit.reset();
    if (written) co_return slot;
    const Error error = refusal("the audit log cannot be written: " + written.error().detail());
    (void)co_await end(slot, outcome_of(error));
    co_return error;
}

Task<Result<void>> AuditLog::end(std::size_t slot, Outcome outcome) {
    slots_.at(slot).line = line_of(slots_.at(slot).head, outcome);
    finished_.push_back(slot);
    return write_changes();
}

Task<Result<void>> AuditLog::write_changes() {
    const Permits::Permit permit = co_await writing_.take();
    if (finished_.empty()) co_return ok();
    const Result<void> written = co_await append_finished();
    note_trouble(changes_trouble_, written);
    metrics_.unwritten.set(written ? 0 : static_cast<double>(finished_.size()));
    co_return written;
}

Task<Result<void>> AuditLog::append_finished() {
    const std::vector<std::size_t> batch = finished_;
    std::string lines;
    for (const std::size_t slot : batch) lines += slots_[slot].line;
    auto appending = options_.drops_oldest
                         ? append_rotating("changes", std::move(lines), options_.changes_bytes_max / 2)
                         : append(kChangesFile, std::move(lines), options_.changes_bytes_max);
    MR_CO_TRY_VOID(co_await std::move(appending));
    finished_.erase(finished_.begin(), finished_.begin() + std::ssize(batch));
    // If a slot keeps its bytes, the next start at worst repeats its line.
    const std::string empty(kSlotBytes, '\0');
    for (const std::size_t slot : batch) (void)co_await pending_->write_at(slot * kSlotBytes, as_bytes(empty));
    (void)co_await pending_->sync();
    for (const std::size_t slot : batch) slots_[slot] = {};
    co_return ok();
}

// Opens the file each time, so that an operator can rename it without a signal.
Task<Result<void>> AuditLog::append(std::string_view name, std::string lines, std::uint64_t bytes_max) {
    MR_CO_TRY(const auto file, co_await runtime_.disk.open(path_of(name), {.mode = OpenMode::kCreate}));
    MR_CO_TRY(const std::uint64_t size, co_await file->size());
    if (size + lines.size() > bytes_max)
        co_return Error{ErrorCode::kNoSpace, "'" + file->path() + "' has reached audit-bytes-max"};
    if (size == 0) MR_CO_TRY_VOID(co_await runtime_.disk.sync_directory(options_.directory));
    const Result<void> written = co_await file->write_and_sync(size, as_bytes(lines));
    // The next attempt writes all these lines again, because a failed sync may have dropped any of them.
    if (!written) (void)co_await file->truncate(size);
    co_return written;
}

Task<std::uint64_t> AuditLog::size_of(std::string_view name) {
    const auto file = co_await runtime_.disk.open(path_of(name), {});
    if (!file) co_return 0;
    const Result<std::uint64_t> size = co_await (*file)->size();
    co_return size ? *size : 0;
}

std::string AuditLog::trouble() const {
    std::string first = changes_trouble_;
    for (const std::string& trouble : trail_troubles_)
        if (first.empty()) first = trouble;
    return first;
}

void AuditLog::note(Trail trail, const Entry& entry, const Outcome& outcome) {
    const bool is_refusal = trail == Trail::kRefusals;
    const std::string peer = plain_peer(entry.peer);
    // A stranger chooses the names in a refusal.
    const Tally::Source source{peer.substr(0, peer.rfind(':')), is_refusal ? "" : entry.user,
                               is_refusal ? "" : entry.object};
    const std::lock_guard lock{tallies_mutex_};
    std::string opening;
    if (trail == Trail::kStreams) {
        opening = std::get<0>(source) + " " + entry.object + " " + entry.action + " " + entry.detail + " " + entry.user;
        const MonotonicTime* const last = opened_.find(opening);
        if (last != nullptr && runtime_.clock.now() < *last + kOpenedLineEvery) return;
    }
    Tally& tally = tallies_.at(static_cast<std::size_t>(trail));
    const auto known = tally.by_source.find(source);
    const bool has_had_its_lines = known != tally.by_source.end() && known->second >= lines_per_source(trail);
    if (has_had_its_lines || tally.lines >= (is_refusal ? kRefusalsPerPeriod : kNotesPerPeriod)) {
        ++(has_had_its_lines ? known->second : tally.of_others);
        if (is_refusal) metrics_.omitted.add();
        return;
    }
    constexpr std::size_t kEntryBytes = 128;
    if (!opening.empty()) opened_.put(opening, runtime_.clock.now(), kEntryBytes + opening.size());
    ++tally.by_source[source];
    ++tally.lines;
    tally.unwritten += line_of(head_of(runtime_.clock.wall_now(), "", entry), outcome);
}

Task<void> AuditLog::write_trail(Trail trail, bool ends_period) {
    Tally& tally = tallies_.at(static_cast<std::size_t>(trail));
    std::string& trouble = trail_troubles_.at(static_cast<std::size_t>(trail));
    std::string lines;
    std::uint64_t own_lines = 0;
    std::uint64_t counted_only = 0;
    const auto count_omitted = [&](const Tally::Source& source, std::uint64_t count) {
        const auto& [host, user, object] = source;
        counted_only += count;
        lines += head_of(runtime_.clock.wall_now(), "", {user, host, "omitted", object}) + R"(,"result":")" +
                 (trail == Trail::kRefusals ? "refused" : "done") + R"(","reason":"too many )" + name_of_trail(trail) +
                 R"(","count":)" + std::to_string(count) + "}\n";
    };
    {
        const std::lock_guard lock{tallies_mutex_};
        lines = std::exchange(tally.unwritten, {});
        own_lines = static_cast<std::uint64_t>(std::ranges::count(lines, '\n'));
        if (ends_period) {
            for (const auto& [source, count] : std::exchange(tally.by_source, {})) {
                if (count > lines_per_source(trail)) count_omitted(source, count - lines_per_source(trail));
            }
            if (tally.of_others > 0) count_omitted({}, std::exchange(tally.of_others, 0));
            tally.lines = 0;
        }
    }
    if (lines.empty()) {
        if (ends_period) trouble.clear();
        co_return;
    }
    const Permits::Permit permit = co_await writing_.take();
    const Result<void> written =
        co_await append_rotating(name_of_trail(trail), std::move(lines), options_.refusals_bytes_max);
    note_trouble(trouble, written);
    if (written) co_return;
    if (trail == Trail::kRefusals) metrics_.omitted.add(own_lines);
    const std::lock_guard lock{tallies_mutex_};
    tally.of_others += own_lines + counted_only;
}

Task<Result<void>> AuditLog::append_rotating(std::string name, std::string lines, std::uint64_t bytes_max) {
    const std::string file = name + ".jsonl";
    const std::uint64_t size = co_await size_of(file);
    if (size > 0 && size + lines.size() > bytes_max)
        MR_CO_TRY_VOID(co_await runtime_.disk.rename(path_of(file), path_of(name + ".1.jsonl")));
    co_return co_await append(file, std::move(lines), UINT64_MAX);
}

}  // namespace millrace::audit
