// SPDX-License-Identifier: Apache-2.0
#include "common/kafka/messages/field_writer.h"

#include <algorithm>
#include <cstring>

#include "common/base/binary.h"
#include "common/base/varint.h"

namespace millrace::kafka {
namespace {

// Copying fewer bytes costs less than one more piece of a gathered write.
constexpr std::size_t kSharedBytesMin = 512;

}  // namespace

FieldWriter::FieldWriter(Version version, bool flexible) : version{version}, flexible_{flexible} {
    out_.resize(128);
    integer(0, 4);
}

inline std::byte* FieldWriter::room_for(std::size_t bytes) {
    if (out_.size() - size_ < bytes) [[unlikely]] {
        ByteBuffer larger(std::max(2 * size_, size_ + bytes));
        std::memcpy(larger.data(), out_.data(), size_);
        out_.swap(larger);
    }
    return out_.data() + size_;
}

void FieldWriter::append(ByteView bytes) {
    std::ranges::copy(bytes, room_for(bytes.size()));
    size_ += bytes.size();
}

void FieldWriter::integer(std::int64_t value, std::size_t width) {
    const std::uint64_t bytes =
        millrace::detail::in_order<std::endian::big>(static_cast<std::uint64_t>(value) << (64 - 8 * width));
    std::memcpy(room_for(sizeof bytes), &bytes, sizeof bytes);
    size_ += width;
}

void FieldWriter::length(std::int64_t length, std::size_t width) {
    if (!flexible_) return integer(length, width);
    std::array<std::byte, kVarintBytesMax> bytes{};
    append({bytes.data(), put_varint(bytes.data(), static_cast<std::uint64_t>(length + 1))});
}

void FieldWriter::write_client_id(std::string_view id) {
    id = id.substr(0, kStringBytesMax);
    integer(static_cast<std::int64_t>(id.size()), 2);
    append(as_bytes(id));
}

void FieldWriter::write(const std::string& value) {
    const std::string_view text = std::string_view{value}.substr(0, kStringBytesMax);
    length(static_cast<std::int64_t>(text.size()), 2);
    append(as_bytes(text));
}

void FieldWriter::write(const NullableString& value, bool nullable) {
    if (value) return write(*value);
    length(nullable ? -1 : 0, 2);
}

void FieldWriter::write(const Bytes& value) {
    length(static_cast<std::int64_t>(value.size()), 4);
    append(value);
}

void FieldWriter::write(const std::optional<Bytes>& value) {
    if (value) return write(*value);
    length(-1, 4);
}

void FieldWriter::write(const TopicId& value) { append(value); }

void FieldWriter::share(const Bytes& slice) {
    if (slice.size() < kSharedBytesMin) return append(slice);
    slices_.emplace_back(size_, slice);
}

void FieldWriter::write(const Records& value) {
    length(static_cast<std::int64_t>(value.bytes.size()), 4);
    share(value.bytes);
}

void FieldWriter::write(const RecordSlices& value) {
    std::size_t size = 0;
    for (const Bytes& part : value.parts) size += part.size();
    length(static_cast<std::int64_t>(size), 4);
    for (const Bytes& part : value.parts) share(part);
}

Frame FieldWriter::finish() && {
    out_.resize(size_);
    Frame frame{.parts = {}, .size = out_.size()};
    for (const auto& [position, slice] : slices_) frame.size += slice.size();
    MR_CHECK(frame.size <= std::numeric_limits<std::int32_t>::max());
    BigEndianWriter{out_}.patch_u32(0, static_cast<std::uint32_t>(frame.size - 4));

    const Bytes own{std::move(out_)};
    frame.parts.reserve(2 * slices_.size() + 1);
    std::size_t begin = 0;
    for (auto& [position, slice] : slices_) {
        if (position > begin) frame.parts.push_back(own.slice(begin, position - begin));
        frame.parts.push_back(std::move(slice));
        begin = position;
    }
    if (begin < own.size()) frame.parts.push_back(own.slice(begin));
    return frame;
}

}  // namespace millrace::kafka
