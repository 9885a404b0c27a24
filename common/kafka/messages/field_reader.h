// SPDX-License-Identifier: Apache-2.0
//
// The visitor that decodes a message. After the first fault every read yields nothing, so the caller checks once.
#pragma once

#include <algorithm>
#include <cstddef>
#include <type_traits>

#include "common/base/result.h"
#include "common/kafka/messages/message.h"

namespace millrace::kafka {

class FieldReader {
public:
    // `bytes` must outlive the reader.
    FieldReader(const Bytes& bytes, Version version, bool flexible);

    Version version;
    void fall_back_to_version_0() {
        version = 0;
        flexible_ = false;
    }

    template <class T, class... Nullable>
    void field(const char* name, T& value, Nullable... nullable) {
        if (fault_ != nullptr) return;
        field_ = name;
        read(value, nullable...);
    }

    template <class T>
    void read(T& value) {
        if constexpr (std::is_enum_v<T> || std::is_integral_v<T>) {
            value = static_cast<T>(integer(sizeof value));
        } else {
            T::walk(value, *this);
            if (flexible_) skip_tagged_fields();
        }
    }
    void skip_tagged_fields();

    Bytes rest() const { return bytes_.slice(bytes_.size() - rest_.size()); }
    bool failed() const { return fault_ != nullptr; }
    // REQUIRES: failed(). `what` names the message.
    Error error(std::string_view what) const;

private:
    void read(std::string& value);
    void read(NullableString& value, bool nullable = true);
    void read(Bytes& value);
    void read(std::optional<Bytes>& value);
    void read(TopicId& value);
    void read(Records& value);
    void read(RecordSlices& value);

    template <class T>
    void read(std::vector<T>& list) {
        read_elements(list, length(4, false).value_or(0));
    }
    template <class T>
    void read(std::optional<std::vector<T>>& list, bool nullable = true) {
        if (const std::optional<std::size_t> count = length(4, nullable)) read_elements(list.emplace(), *count);
    }
    template <class T>
    void read(std::optional<T>& value) {
        if (integer(1) >= 0) read(value.emplace(T{}));
    }
    template <class T>
    void read_elements(std::vector<T>& list, std::size_t count) {
        // A handler's state for a bare partition index is as large as that for any other element.
        constexpr std::size_t kElementBytesMin = 32;
        if (!afford(count * std::max(sizeof(T), kElementBytesMin))) return;
        list = std::vector<T>(count);
        for (T& element : list) read(element);
    }

    // Extends the sign.
    std::int64_t integer(std::size_t width);
    std::uint32_t varint();
    // Returns nothing for null, and after a fault. No element is smaller than a byte, so no length exceeds the rest.
    std::optional<std::size_t> length(std::size_t width, bool nullable);
    ByteView take(std::size_t size);
    bool afford(std::size_t list_bytes);
    void fail(const char* fault, ErrorCode code = ErrorCode::kBadRequest);

    const Bytes& bytes_;
    ByteView rest_;
    bool flexible_;
    std::size_t list_bytes_left_;
    const char* field_ = "header";
    const char* fault_ = nullptr;
    ErrorCode fault_code_ = ErrorCode::kBadRequest;
};

}  // namespace millrace::kafka
