// SPDX-License-Identifier: Apache-2.0
//
// Appends one message in Protobuf's wire format, with the bytes that the library would write for it. Building the
// library's DynamicMessage for each event would take as long as everything else in `millrace write --schema`.
// An inner message gets its own writer on the same buffer.
#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>
#include <string>
#include <vector>

#include <google/protobuf/wire_format.h>

#include "common/base/varint.h"
#include "common/schema/protobuf_values.h"

namespace millrace::schema::protobuf {

using FieldInfo = gpb::FieldDescriptor;

class MessageWriter {
public:
    MessageWriter(const gpb::Descriptor& its_type, std::string& out) : type{its_type}, out_{out}, begin_{out.size()} {}

    // Precedes the values of a field, unless the caller writes all fields in the order of their numbers.
    // Returns false if the field's oneof is set already.
    bool begin_field(const FieldInfo* field) {
        if (const gpb::OneofDescriptor* const oneof = field->real_containing_oneof()) {
            has_oneof_.resize(static_cast<std::size_t>(type.oneof_decl_count()));
            if (has_oneof_[static_cast<std::size_t>(oneof->index())]) return false;
            has_oneof_[static_cast<std::size_t>(oneof->index())] = true;
        }
        if (parts_.empty()) parts_.reserve(8);
        parts_.push_back({field, out_.size()});
        return true;
    }

    void put(const FieldInfo* field, float value) { put(field, std::bit_cast<std::uint32_t>(value)); }
    void put(const FieldInfo* field, double value) { put(field, std::bit_cast<std::uint64_t>(value)); }
    void put(const FieldInfo* field, std::integral auto value) {
        if (value == 0 && omits_default(field)) return;
        if (!field->is_packed()) append_varint(out_, Format::MakeTag(field));
        auto bits = static_cast<std::uint64_t>(value);
        if (field->type() == FieldInfo::TYPE_SINT32 || field->type() == FieldInfo::TYPE_SINT64)
            bits = fold_sign(static_cast<std::int64_t>(value));
        if (Format::WireTypeForFieldType(field->type()) == Lite::WIRETYPE_VARINT) return append_varint(out_, bits);
        for (std::size_t byte = 0; byte < sizeof value; ++byte) out_ += static_cast<char>(bits >> 8 * byte);
    }
    void put(const FieldInfo* field, std::string_view bytes) {
        if (bytes.empty() && omits_default(field)) return;
        append_varint(out_, Format::MakeTag(field));
        append_varint(out_, bytes.size());
        out_ += bytes;
    }
    // Writes an inner message or a packed list, whose bytes `fill` appends.
    bool put_sized(const FieldInfo* field, auto fill) {
        append_varint(out_, Format::MakeTag(field));
        out_ += '\0';
        const std::size_t begin = out_.size();
        if (!fill()) return false;
        std::string length;
        append_varint(length, out_.size() - begin);
        out_.replace(begin - 1, 1, length);
        return true;
    }

    void clear() {
        out_.resize(begin_);
        parts_.clear();
        has_oneof_.clear();
        unknown.clear();
    }

    // Orders the fields by their numbers. Returns one that occurs twice, or null.
    const FieldInfo* order_fields() {
        if (std::ranges::adjacent_find(parts_, std::greater_equal{}, number) == parts_.end()) return nullptr;
        for (std::size_t i = 0; i < parts_.size(); ++i)
            parts_[i].size = (i + 1 < parts_.size() ? parts_[i + 1].begin : out_.size()) - parts_[i].begin;
        std::ranges::sort(parts_, {}, number);
        const std::string unordered = out_.substr(begin_);
        out_.resize(begin_);
        for (const Part& part : parts_) out_.append(unordered, part.begin - begin_, part.size);
        const auto twice = std::ranges::adjacent_find(parts_, {}, number);
        return twice == parts_.end() ? nullptr : twice->field;
    }

    // REQUIRES: the fields are ordered.
    bool has_required_fields() const {
        for (int i = 0; i < type.field_count(); ++i) {
            const FieldInfo& field = *type.field(i);
            if (field.is_required() && !std::ranges::binary_search(parts_, field.number(), {}, number)) return false;
        }
        return true;
    }

    const gpb::Descriptor& type;
    std::string unknown;  // fields that the caller appends after the ordered ones

private:
    using Format = gpb::internal::WireFormat;
    using Lite = gpb::internal::WireFormatLite;
    struct Part {
        const FieldInfo* field;
        std::size_t begin;
        std::size_t size = 0;
    };

    static int number(const Part& part) { return part.field->number(); }
    bool omits_default(const FieldInfo* field) const {
        return !field->is_repeated() && !field->has_presence() && !type.options().map_entry();
    }

    std::string& out_;
    const std::size_t begin_;
    std::vector<Part> parts_;
    std::vector<bool> has_oneof_;
};

}  // namespace millrace::schema::protobuf
