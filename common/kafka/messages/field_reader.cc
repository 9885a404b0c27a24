// SPDX-License-Identifier: Apache-2.0
#include "common/kafka/messages/field_reader.h"

#include "common/base/binary.h"
#include "common/base/varint.h"
#include "common/kafka/messages/codec.h"

namespace millrace::kafka {

FieldReader::FieldReader(const Bytes& bytes, Version version, bool flexible)
    : version{version},
      bytes_{bytes},
      rest_{bytes.view()},
      flexible_{flexible},
      list_bytes_left_{list_bytes_max(bytes.size())} {}

void FieldReader::fail(const char* fault, ErrorCode code) {
    rest_ = {};
    if (fault_ != nullptr) return;
    fault_ = fault;
    fault_code_ = code;
}

Error FieldReader::error(std::string_view what) const {
    return {fault_code_, "cannot read " + std::string{what} + " in version " + std::to_string(version) + ": " + field_ +
                             " " + fault_};
}

ByteView FieldReader::take(std::size_t size) {
    if (size > rest_.size()) {
        fail("is cut off");
        return {};
    }
    const ByteView taken = rest_.first(size);
    rest_ = rest_.subspan(size);
    return taken;
}

std::int64_t FieldReader::integer(std::size_t width) {
    std::uint64_t value = 0;
    if (rest_.size() >= sizeof value) {
        std::memcpy(&value, rest_.data(), sizeof value);
        rest_ = rest_.subspan(width);
    } else {
        std::ranges::copy(take(width), reinterpret_cast<std::byte*>(&value));
    }
    return static_cast<std::int64_t>(millrace::detail::in_order<std::endian::big>(value)) >> (64 - 8 * width);
}

std::uint32_t FieldReader::varint() {
    std::uint32_t value = 0;
    if (take_varint(rest_, value)) return value;
    fail("has a malformed length");
    return 0;
}

std::optional<std::size_t> FieldReader::length(std::size_t width, bool nullable) {
    const std::int64_t length = flexible_ ? std::int64_t{varint()} - 1 : integer(width);
    if (length < 0) {
        if (!nullable) fail("must not be null");
        return std::nullopt;
    }
    if (static_cast<std::size_t>(length) > rest_.size()) fail("is longer than the rest of the message");
    if (width == 2 && static_cast<std::size_t>(length) > kStringBytesMax) fail("is longer than 32,767 bytes");
    if (failed()) return std::nullopt;
    return length;
}

bool FieldReader::afford(std::size_t list_bytes) {
    if (list_bytes > list_bytes_left_) {
        fail("has too many elements. Ask for fewer at a time", ErrorCode::kTooLarge);
        return false;
    }
    list_bytes_left_ -= list_bytes;
    return true;
}

void FieldReader::skip_tagged_fields() {
    if (failed()) return;
    field_ = "a tagged field";
    for (std::uint32_t count = varint(); count > 0 && !failed(); --count) {
        varint();
        take(varint());
    }
}

void FieldReader::read(std::string& value) { value = std::string{as_text(take(length(2, false).value_or(0)))}; }

void FieldReader::read(NullableString& value, bool nullable) {
    value.reset();
    if (const auto size = length(2, nullable)) value.emplace(as_text(take(*size)));
}

void FieldReader::read(Bytes& value) {
    if (const std::size_t size = length(4, false).value_or(0); size > 0) value = Bytes::copy_of(take(size));
}

void FieldReader::read(std::optional<Bytes>& value) {
    if (const auto size = length(4, true)) value = Bytes::copy_of(take(*size));
}

void FieldReader::read(TopicId& value) { std::ranges::copy(take(value.size()), value.begin()); }

void FieldReader::read(Records& value) {
    const std::size_t size = length(4, true).value_or(0);
    if (size > 0) value.bytes = bytes_.slice(static_cast<std::size_t>(take(size).data() - bytes_.data()), size);
}

void FieldReader::read(RecordSlices& value) {
    Records records;
    read(records);
    if (!records.bytes.empty() && afford(sizeof(Bytes))) value.parts.push_back(std::move(records.bytes));
}

}  // namespace millrace::kafka
