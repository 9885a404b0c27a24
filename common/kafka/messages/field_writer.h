// SPDX-License-Identifier: Apache-2.0
//
// The visitor that encodes a message. It writes into one buffer, and notes where slices of records belong.
#pragma once

#include <cstddef>
#include <type_traits>
#include <utility>

#include "common/kafka/messages/codec.h"
#include "common/kafka/messages/message.h"

namespace millrace::kafka {

class FieldWriter {
public:
    // Leaves room for the frame's length.
    FieldWriter(Version version, bool flexible);

    Version version;
    void fall_back_to_version_0() {
        version = 0;
        flexible_ = false;
    }

    template <class T, class... Nullable>
    void field(const char* /*name*/, const T& value, Nullable... nullable) {
        write(value, nullable...);
    }

    template <class T>
    void write(const T& value) {
        if constexpr (std::is_enum_v<T> || std::is_integral_v<T>) {
            integer(static_cast<std::int64_t>(value), sizeof value);
        } else {
            T::walk(value, *this);
            write_no_tagged_fields();
        }
    }
    void write_no_tagged_fields() {
        if (flexible_) integer(0, 1);
    }
    // This string keeps its length of two bytes in flexible versions.
    void write_client_id(std::string_view id);

    Frame finish() &&;

private:
    void write(const std::string& value);
    void write(const NullableString& value, bool nullable = true);
    void write(const Bytes& value);
    void write(const std::optional<Bytes>& value);
    void write(const TopicId& value);
    void write(const Records& value);
    void write(const RecordSlices& value);

    template <class T>
    void write(const std::vector<T>& list) {
        length(static_cast<std::int64_t>(list.size()), 4);
        for (const T& element : list) write(element);
    }
    template <class T>
    void write(const std::optional<std::vector<T>>& list, bool nullable = true) {
        if (list) return write(*list);
        length(nullable ? -1 : 0, 4);
    }
    template <class T>
    void write(const std::optional<T>& value) {
        integer(value ? 1 : -1, 1);
        if (value) write(*value);
    }

    void integer(std::int64_t value, std::size_t width);
    // -1 means null.
    void length(std::int64_t length, std::size_t width);
    void append(ByteView bytes);
    std::byte* room_for(std::size_t bytes);
    void share(const Bytes& slice);

    bool flexible_;
    ByteBuffer out_;
    std::size_t size_ = 0;  // out_ is larger, because resizing it for each field would cost more than the field
    std::vector<std::pair<std::size_t, Bytes>> slices_;  // each belongs before this position of out_
};

}  // namespace millrace::kafka
