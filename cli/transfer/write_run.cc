// SPDX-License-Identifier: Apache-2.0
#include "cli/transfer/write_run.h"

#include <algorithm>
#include <utility>

#include "cli/input/json_record.h"
#include "common/base/lines.h"
#include "server/os/clocks.h"
#include "server/os/signals.h"

namespace millrace::cli {
namespace {

// This is below the writer's own limit, at which write() would block without noticing a stop signal.
constexpr std::uint64_t kOutstandingMax = WriteRun::kWriterMemoryBytes * 2 / 3;
// Limits the out-of-order acknowledgements to track while one segment stalls.
constexpr std::uint64_t kApartMax = 4 * 1024 * 1024;
// The run checks the outstanding limit after this many bytes or events, because small events cost more than their size.
constexpr std::uint64_t kBytesPerCheck = 1024 * 1024;
constexpr std::uint64_t kEventsPerCheck = 4096;
// A waiting run checks for stop signals and updates the progress line at this interval.
constexpr std::chrono::milliseconds kStopCheckEvery{50};
// The run continues once this fraction of the outstanding events is acknowledged.
constexpr std::uint64_t kRoomPart = 16;

// Returns advice for a text that is only a part of an indented JSON file, or that holds all its rows.
std::string layout_advice(std::string_view text, bool is_json, const schema::EventEncoder& encoder) {
    text = trimmed(without_byte_order_mark(text));
    const bool is_part = text.ends_with('{') || text.ends_with('[') || text.ends_with(',');
    std::string scratch;
    const bool holds_rows = is_json ? !encoder.encode(encoder.parse("[]").value(), scratch) : is_part;
    if (text.starts_with('[') && holds_rows) {
        return ". Each line must hold one event; jq -c '.[]' makes such lines from an array";
    }
    const bool lacks_newlines = !is_json && text.find('\r') != text.npos;
    return is_part || lacks_newlines ? ". Each line must hold one event; jq -c . makes such lines" : "";
}

// A schema that allows any object would store such a line as an event.
bool stands_for_undecoded_event(const schema::Json& value) {
    const schema::Json* const report = value.by_key.size() == 1 ? value.find("_undecoded") : nullptr;
    return report != nullptr && report->find("segment") && report->find("offset") && report->find("error");
}

}  // namespace

Result<void> WriteRun::write_all_events() {
    while (input_.number() < arguments_.skip) {
        MR_TRY(const bool more, input_.skip());
        if (!more) {
            return Error{ErrorCode::kInvalidArgument,
                         "the input has only " + std::to_string(input_.number()) + " " + std::string{input_.noun()} +
                             "s; nothing is left after --skip " + std::to_string(arguments_.skip)};
        }
    }
    std::uint64_t next_check_at = kBytesPerCheck;
    while (true) {
        MR_TRY(const EventInput::Item item, input_.next());
        if (item.end) {
            say(suspicion_.take_remark(true));
            return ok();
        }
        if (!item.is_event ||
            ((encoder_ != nullptr || takes_json_) && trimmed(without_byte_order_mark(item.text)).empty())) {
            ++totals_.blank_lines;
            acknowledgements_.pass_over(input_.number());
            continue;
        }
        MR_TRY_VOID(takes_json_ ? write_json(item.text) : write_one(item));
        ++totals_.events;
        totals_.bytes += item.text.size() + 1;
        if (totals_.bytes < next_check_at && totals_.events % kEventsPerCheck != 0) continue;
        next_check_at = totals_.bytes + kBytesPerCheck;
        progress_.show(totals_.events, totals_.bytes);
        MR_TRY_VOID(wait_for_room());
    }
}

void WriteRun::say(const std::string& sentence) {
    if (sentence.empty()) return;
    progress_.wipe();
    remark(line_, sentence);
}

Result<void> WriteRun::encode(std::string_view text) {
    const auto value = encoder_->parse(text);
    if (value && stands_for_undecoded_event(*value)) {
        return schema::invalid("it stands for an event that did not decode. Copy such events with --framing length");
    }
    payload_.clear();
    std::string doubt;
    if (const Result<void> encoded = value ? encoder_->encode(*value, payload_, &doubt) : value.error(); !encoded) {
        return Error{encoded.error().code(), encoded.error().detail() + layout_advice(text, value.ok(), *encoder_)};
    }
    if (!doubt.empty() && !std::exchange(has_doubted_, true)) {
        say(which() + ", and perhaps later ones: " + doubt);
    }
    if (stored_key_ == nullptr) return ok();
    MR_TRY(key_, stored_key_->of(payload_, *value));
    return ok();
}

EventWriter::Acknowledged WriteRun::note_end() {
    return
        [this, number = input_.number()](const Result<void>& result) { acknowledgements_.ended(number, result.ok()); };
}

Result<void> WriteRun::send(std::optional<std::string_view> key, std::string_view payload) {
    if (record_.headers.empty())
        return about_item(key ? writer_.write(*key, payload, note_end()) : writer_.write_unkeyed(payload, note_end()));
    record_.key = key;
    record_.value = payload;
    return about_item(writer_.write_record(record_, note_end()));
}

std::string WriteRun::which() const { return std::string{input_.noun()} + " " + std::to_string(input_.number()); }

// Any other error of a write belongs to the writer, or to an earlier event.
Result<void> WriteRun::about_item(Result<void> written) const {
    if (written || !written.error().is(ErrorCode::kTooLarge)) return written;
    return std::move(written).error().while_doing(which());
}

Result<void> WriteRun::write_json(std::string_view line) {
    Result<JsonRecord> parsed = parse_json_record(line);
    if (!parsed) return std::move(parsed).error().while_doing(which());
    EventRecord record = parsed->fields.with(parsed->value);
    if (!record.key && arguments_.has_key) record.key = arguments_.key;
    record.headers.insert(record.headers.end(), record_.headers.begin(), record_.headers.end());
    progress_.note_event(parsed->value.size());
    return about_item(writer_.write_record(record, note_end()));
}

Result<void> WriteRun::write_one(const EventInput::Item& item) {
    const std::string_view text = item.text;
    const std::uint64_t number = input_.number();
    std::string_view payload = text;
    if (arguments_.number) {
        payload_ = std::to_string(number);
        payload_ += ' ';
        payload_ += text;
        payload = payload_;
    }
    if (encoder_ != nullptr) {
        if (Result<void> encoded = encode(text); !encoded) return std::move(encoded).error().while_doing(which());
        payload = payload_;
    }
    if (payload.size() > kMaxEventBytes) {
        return Error{ErrorCode::kTooLarge, which() + " is longer than " + std::to_string(kMaxEventBytes) +
                                               " bytes with its number before it"};
    }
    progress_.note_event(payload.size());
    if (stored_key_ != nullptr) return send(key_, payload);
    if (item.key || rule_ == nullptr) return send(item.key, payload);

    std::optional<std::string_view> key = rule_->key_of(text);
    if (arguments_.key_field > 0) {
        suspicion_.note(text, key);
        say(suspicion_.take_remark(false));
    }
    if (!key && arguments_.has_key_regex) {
        return Error{ErrorCode::kInvalidArgument,
                     which() + " does not match the --key-regex '" + arguments_.key_regex + "'"};
    }
    if (!key) {
        ++totals_.without_field;
        key = std::string_view{};
    }
    return send(key, payload);
}

Result<void> WriteRun::check_stall() {
    const std::chrono::nanoseconds stalled = progress_.stalled();
    if (retry_.count() == 0 || stalled < retry_) return ok();
    return Error{ErrorCode::kTimedOut,
                 "nothing was acknowledged for " + config::to_string(config::Duration{retry_}) +
                     " (--retry-timeout): the server is gone, or its disk is full",
                 Fate::kUnknown};
}

Result<void> WriteRun::wait_for_room() {
    progress_.begin_waiting();
    const auto full = [this] {
        const std::uint64_t outstanding = writer_.stats().outstanding_bytes;
        // A failed writer has nothing outstanding, so the next write reports its error.
        return outstanding > kOutstandingMax || (outstanding > 0 && acknowledged().apart > kApartMax);
    };
    while (full()) {
        if (stop_requested()) return Error{ErrorCode::kCancelled, "interrupted"};
        MR_TRY_VOID(check_stall());
        const std::uint64_t ended = acknowledged().ended;
        acknowledgements_.wait_until_ended(ended + std::max<std::uint64_t>((totals_.events - ended) / kRoomPart, 1),
                                           kStopCheckEvery);
    }
    return ok();
}

Result<void> WriteRun::settle() {
    const std::int64_t interrupted_at_most = arguments_.atomic ? 0 : max_wait_.count();
    std::optional<std::int64_t> interrupted_ns;
    progress_.begin_waiting();
    while (acknowledged().ended < totals_.events) {
        progress_.show(totals_.events, totals_.bytes);
        auto waited = check_stall();
        if (stop_requested() && !interrupted_ns) interrupted_ns = now_ns();
        if (waited.ok() && interrupted_ns && now_ns() - *interrupted_ns > interrupted_at_most) {
            waited = Error{ErrorCode::kCancelled, "interrupted; not everything was acknowledged", Fate::kUnknown};
        }
        if (!waited) {
            progress_.wipe();
            return waited;
        }
        acknowledgements_.wait_until_ended(totals_.events, kStopCheckEvery);
    }
    progress_.wipe();
    // Nothing is outstanding now, so close() only reports the reason for a failure.
    return writer_.close();
}

std::string WriteRun::how_to_resume() const {
    const std::string noun{input_.noun()};
    const std::uint64_t last = acknowledged().all_up_to;
    std::string text =
        last == 0 ? "no " + noun + " is stored for certain: begin again"
                  : noun + "s 1 to " + std::to_string(last) + " are stored: resume with --skip " + std::to_string(last);
    const std::uint64_t sent_behind = totals_.events + totals_.blank_lines - (last - arguments_.skip);
    if (sent_behind == 0) return text;
    return text + ". Of the " + std::to_string(sent_behind) + " " + noun +
           "s after that, some may also be stored, and resuming would duplicate them";
}

}  // namespace millrace::cli
