// SPDX-License-Identifier: Apache-2.0
#include "cli/input/line_reader.h"

#include <algorithm>
#include <cstring>
#include <string>

#include "common/base/lines.h"

namespace millrace::cli {
namespace {

constexpr std::size_t kReadBytes = 1024 * 1024;

}  // namespace

LineReader::LineReader(Source source, std::size_t line_bytes_max, const char* limited)
    : source_{std::move(source)}, line_bytes_max_{line_bytes_max}, limited_{limited}, buffer_(kReadBytes) {}

Result<EventInput::Item> LineReader::next() {
    while (true) {
        if (scanned_ < end_) {
            const void* found = std::memchr(buffer_.data() + scanned_, '\n', end_ - scanned_);
            scanned_ = end_;
            if (found != nullptr) {
                const auto newline = static_cast<std::size_t>(static_cast<const char*>(found) - buffer_.data());
                const std::string_view text{buffer_.data() + begin_, newline - begin_};
                begin_ = scanned_ = newline + 1;
                ++number_;
                if (text.size() > line_bytes_max_) break;
                return Item{.text = text};
            }
        }
        if (end_ - begin_ > line_bytes_max_) {
            ++number_;
            break;
        }
        MR_TRY(const bool more, fill());
        if (!more) {
            if (begin_ == end_) return Item{.end = true, .text = {}};
            const std::string_view text{buffer_.data() + begin_, end_ - begin_};
            begin_ = scanned_ = end_;
            ++number_;
            return Item{.text = text};
        }
    }
    return Error{ErrorCode::kTooLarge, "line " + std::to_string(number_) + " is longer than " +
                                           std::to_string(line_bytes_max_) + " bytes, the most " + limited_ +
                                           " may have"};
}

Result<bool> LineReader::skip() {
    bool any = false;
    bool over = false;
    while (!over) {
        if (begin_ == end_) {
            MR_TRY(const bool more, fill());
            if (!more) break;
        }
        any = true;
        const void* found = std::memchr(buffer_.data() + begin_, '\n', end_ - begin_);
        over = found != nullptr;
        begin_ = over ? static_cast<std::size_t>(static_cast<const char*>(found) - buffer_.data()) + 1 : end_;
        scanned_ = begin_;
    }
    if (any) ++number_;
    return any;
}

Result<bool> LineReader::fill() {
    if (begin_ > 0) {
        std::memmove(buffer_.data(), buffer_.data() + begin_, end_ - begin_);
        end_ -= begin_;
        scanned_ -= begin_;
        begin_ = 0;
    }
    if (buffer_.size() - end_ < kReadBytes / 2) {
        // Reserve the maximum now to avoid copying at each further doubling. Untouched capacity costs no memory.
        if (buffer_.size() > line_bytes_max_ / 4) buffer_.reserve(line_bytes_max_ + 2 * kReadBytes);
        buffer_.resize(buffer_.size() + kReadBytes);
    }
    MR_TRY(const std::size_t got, read_more());
    if (begun_) return got > 0;
    begun_ = true;
    // Wait for a second byte only if the first may begin a UTF-16 byte order mark.
    if (got == 1 && static_cast<unsigned char>(buffer_[0]) >= 0xfe) MR_TRY_VOID(read_more());
    if (is_utf16({buffer_.data(), end_})) {
        return Error{
            ErrorCode::kInvalidArgument,
            "the input is UTF-16, as its first two bytes say; convert it with 'iconv -f UTF-16 -t UTF-8 FILE'"};
    }
    return end_ > 0;
}

Result<std::size_t> LineReader::read_more() {
    MR_TRY(const std::size_t got, source_(buffer_.data() + end_, std::min(buffer_.size() - end_, kReadBytes)));
    end_ += got;
    return got;
}

}  // namespace millrace::cli
