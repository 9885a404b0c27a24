// SPDX-License-Identifier: Apache-2.0
#include "cli/render/event_printer.h"

#include <memory>
#include <string_view>
#include <utility>

#include "cli/input/length_reader.h"
#include "cli/render/decoded_events.h"
#include "common/wire/event.h"
#include "server/events/record_json.h"
#include "server/os/clocks.h"

namespace millrace::cli {
namespace {

constexpr std::int64_t kSaveEveryNs = 1'000'000'000;
constexpr std::size_t kOutputBytes = 1024 * 1024;

void append_event_json(std::string& text, const Event& event, const StreamName* stream) {
    schema::append_integer(text += "{\"segment\":", event.segment.value);
    schema::append_integer(text += ",\"offset\":", event.offset);
    if (stream != nullptr) schema::append_string(text += ",\"stream\":", stream->to_string());
    server::events::append_bytes_member(text += ',', "payload", as_text(event.payload));
    server::events::append_record_fields(text, event);
    text += '}';
}

}  // namespace

void append_event(std::string& text, EventFormat format, const Event& event, const StreamName* stream) {
    // Reserve space, or appending the newline would copy a large event again.
    if (event.payload.size() > kOutputBytes) text.reserve(text.size() + event.payload.size() + kLengthBytes);
    if (format == EventFormat::kLengths) {
        const auto prefix = length_prefix(event.payload.size());
        text.append(prefix.data(), prefix.size());
    }
    if (format == EventFormat::kJson) {
        append_event_json(text, event, stream);
    } else {
        text += as_text(event.payload);
    }
    if (format != EventFormat::kLengths) text += '\n';
}

SavePosition save_in(SavedFile file) {
    return [shared = std::make_shared<SavedFile>(std::move(file))](const Position& position) {
        return shared->save(position.to_string() + "\n");
    };
}

EventPrinter::EventPrinter(EventFormat format, Output& output, SavePosition save_to, const EventReader& reader,
                           DecodedEvents* decoded)
    : format_{format},
      output_{output},
      save_to_{std::move(save_to)},
      reader_{reader},
      decoded_{decoded},
      saved_ns_{now_ns()} {
    buffer_.reserve(kOutputBytes + kOutputBytes / 4);
    if (save_to_) written_ = reader_.position();
}

Result<void> EventPrinter::print(const Event& event) {
    if (decoded_ == nullptr) {
        append_event(buffer_, format_, event);
    } else if (Result<void> appended = decoded_->append(buffer_, event); !appended) {
        lacks_last_ = true;
        return appended;
    }
    if (save_to_) {
        const std::size_t framed = wire::kEventHeaderBytes + event.payload.size();
        ends_.push_back({buffer_.size(), event.segment, event.offset + static_cast<std::int64_t>(framed)});
    }
    return buffer_.size() >= kOutputBytes ? flush() : ok();
}

Result<void> EventPrinter::flush() {
    if (buffer_.empty()) return ok();
    auto [bytes, result] = output_.write(buffer_);
    if (save_to_ && result && !lacks_last_) {
        written_ = reader_.position();
    } else if (save_to_) {
        // The position may list a segment together with its successors.
        for (const End& end : ends_) {
            if (end.in_buffer > bytes) break;
            written_.offsets[end.segment] = end.offset;
        }
    }
    buffer_.clear();
    ends_.clear();
    if (result) return ok();
    cut_off_ = true;
    // Callers take kFailedPrecondition to mean an invalid position, so report kIo instead.
    if (result.error().is(ErrorCode::kFailedPrecondition)) return Error{ErrorCode::kIo, result.error().detail()};
    if (!result.error().is(ErrorCode::kCancelled)) return result;
    return Error{ErrorCode::kCancelled, result.error().detail() + "; the last event there may be cut off"};
}

Result<void> EventPrinter::save() {
    if (!save_to_) return ok();
    saved_ns_ = now_ns();
    // Truncation advances the reader's position without returning an event.
    saved_ = cut_off_ || lacks_last_ ? written_ : reader_.position();
    if (!cut_off_) MR_TRY_VOID(output_.sync());
    return save_to_(saved_);
}

Result<void> EventPrinter::save_now_and_then() {
    if (!save_to_ || now_ns() < saved_ns_ + kSaveEveryNs) return ok();
    MR_TRY_VOID(flush());
    return reader_.position() == saved_ ? ok() : save();
}

}  // namespace millrace::cli
