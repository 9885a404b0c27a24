// SPDX-License-Identifier: Apache-2.0
//
// Fields of protobuf messages, written and read by hand. BookKeeper's messages are small, except for an entry's bytes,
// which must not be copied into a message object. Its required fields are written even when they are 0.
// Thread rule: as any value.
#pragma once

#include <cstdint>
#include <string_view>

#include "common/base/bytes.h"

namespace millrace::bookkeeper {

class FieldWriter {
public:
    explicit FieldWriter(ByteBuffer& out) : out_{out} {}

    // Encodes negative numbers like protobuf's int32 and int64.
    void number(std::uint32_t field, std::int64_t value);
    void bytes(std::uint32_t field, ByteView value);
    void text(std::uint32_t field, std::string_view value) { bytes(field, as_bytes(value)); }
    // The start of a field whose `size` bytes follow.
    void begin_bytes(std::uint32_t field, std::size_t size);

    void varint(std::uint64_t value);

private:
    ByteBuffer& out_;
};

// The number of bytes that begin_bytes() writes.
std::size_t begin_bytes_size(std::uint32_t field, std::size_t size);

// Iterates over the fields of a message:
//
//     FieldReader in{message};
//     while (in.next()) {
//         if (in.field() == 1) ledger = in.number();
//         if (in.field() == 4) body = in.bytes();
//     }
//     if (in.failed()) ...
//
// The reader skips unread fields. Reading a value as the wrong type makes it fail.
class FieldReader {
public:
    explicit FieldReader(ByteView message) : rest_{message} {}

    // Returns false at the end of the message, or if it is malformed.
    bool next();
    std::uint32_t field() const { return field_; }

    std::int64_t number();
    // The result points into the message.
    ByteView bytes();
    std::string_view text() { return as_text(bytes()); }

    bool failed() const { return failed_; }

    // Removes a varint from the front of `bytes` and returns it.
    static std::uint64_t take_varint(ByteView& bytes, bool& failed);

private:
    enum class Kind : std::uint8_t { kNumber, kBytes, kOther };

    void fail();
    ByteView take(std::uint64_t count);

    ByteView rest_;
    std::uint32_t field_ = 0;
    Kind kind_ = Kind::kOther;
    std::uint64_t number_ = 0;
    ByteView bytes_;
    bool failed_ = false;
};

}  // namespace millrace::bookkeeper
