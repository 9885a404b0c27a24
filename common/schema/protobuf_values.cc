// SPDX-License-Identifier: Apache-2.0
#include "common/schema/protobuf_values.h"

#include <memory>

#include <google/protobuf/descriptor.h>

#include "common/base/base64.h"
#include "common/schema/scalars.h"

namespace millrace::schema::protobuf {
namespace {

using FieldInfo = gpb::FieldDescriptor;

constexpr TimeForm kMicros{TimeForm::Kind::kInstant, 6};
constexpr TimeForm kNanos{TimeForm::Kind::kInstant, 9};

bool is_timestamp(const gpb::Descriptor& type) { return type.file()->name() == "google/protobuf/timestamp.proto"; }
bool is_wrapper(const gpb::Descriptor& type) { return type.file()->name() == "google/protobuf/wrappers.proto"; }

// A message takes memory for all its fields, even if it is empty.
bool pay_for(const gpb::Descriptor& type, Walk& walk) {
    return walk.spend(32 + 8 * static_cast<std::size_t>(type.field_count()));
}

// Charges the walk for the messages that the library would build from these bytes.
bool survey(const gpb::Descriptor& type, std::string_view bytes, Walk& walk) {
    if (!pay_for(type, walk)) return false;
    while (!bytes.empty()) {
        std::uint64_t tag = 0;
        std::uint64_t length = 0;
        if (!take_varint(bytes, tag) || tag >> 32 != 0) return walk.fail("a field's tag is malformed");
        const std::uint64_t wire = tag & 7;
        if (wire == 3 || wire == 4 || wire > 5) return walk.fail("a field is a group, or is malformed");
        if ((wire == 0 || wire == 2) && !take_varint(bytes, length))
            return walk.fail("a number is cut off or too long");
        if (wire != 2) length = wire == 0 ? 0 : wire == 1 ? 8 : 4;
        if (length > bytes.size()) return walk.fail("the event ends too early");
        const std::string_view inner = bytes.substr(0, length);
        bytes.remove_prefix(length);
        const auto number = static_cast<int>(tag >> 3);
        const FieldInfo* field = type.FindFieldByNumber(number);
        if (field == nullptr) field = type.file()->pool()->FindExtensionByNumber(&type, number);
        if (field == nullptr || wire != 2) continue;
        // The library would write this fault to stderr.
        if (std::string scratch; field->type() == FieldInfo::TYPE_STRING && !append_string(scratch, inner)) {
            return walk.fail("a string is not UTF-8") || walk.in_field(field->name());
        }
        if (field->message_type() && !walk.descend([&] { return survey(*field->message_type(), inner, walk); })) {
            return walk.in_field(field->name());
        }
    }
    return true;
}

class MessagePrinter {
public:
    MessagePrinter(Walk& walk, std::string& out) : walk_{walk}, out_{out} {}

    bool print(const gpb::Message& message) {
        const gpb::Descriptor& type = *message.GetDescriptor();
        if (is_wrapper(type)) return print_one(message, type.field(0), -1);
        if (is_timestamp(type) && print_time(message)) return true;
        out_ += '{';
        for (int i = 0; i < type.field_count(); ++i) {
            const FieldInfo* const field = type.field(i);
            out_.append(i > 0 ? ",\"" : "\"").append(field->name()).append("\":");
            if (!walk_.spend(field->name().size() + 8) || !print_field(message, field)) return false;
        }
        out_ += '}';
        return true;
    }

private:
    bool print_time(const gpb::Message& time) {
        const std::int64_t seconds = time.GetReflection()->GetInt64(time, time.GetDescriptor()->field(0));
        const std::int32_t nanos = time.GetReflection()->GetInt32(time, time.GetDescriptor()->field(1));
        const bool coarse = nanos % 1000 == 0;
        std::int64_t ticks = 0;
        return !__builtin_mul_overflow(seconds, coarse ? 1'000'000 : 1'000'000'000, &ticks) &&
               !__builtin_add_overflow(ticks, coarse ? nanos / 1000 : nanos, &ticks) &&
               append_time(out_, coarse ? kMicros : kNanos, ticks);
    }

    bool print_field(const gpb::Message& message, const FieldInfo* field) {
        const gpb::Reflection& access = *message.GetReflection();
        if (!field->is_repeated()) {
            if (!field->has_presence() || access.HasField(message, field) || field->has_default_value()) {
                return print_one(message, field, -1);
            }
            out_ += "null";
            return true;
        }
        out_ += field->is_map() ? '{' : '[';
        for (int i = 0; i < access.FieldSize(message, field); ++i) {
            if (i > 0) out_ += ',';
            if (!(field->is_map() ? print_entry(access.GetRepeatedMessage(message, field, i))
                                  : print_one(message, field, i))) {
                return false;
            }
        }
        out_ += field->is_map() ? '}' : ']';
        return true;
    }

    bool print_entry(const gpb::Message& entry) {
        const FieldInfo* const key = entry.GetDescriptor()->map_key();
        const std::string quote = key->type() == FieldInfo::TYPE_STRING ? "" : "\"";
        out_ += quote;
        if (!print_one(entry, key, -1)) return false;
        out_ += quote + ":";
        return print_one(entry, entry.GetDescriptor()->map_value(), -1);
    }

    // An `index` of -1 means a field that is not repeated.
    bool print_one(const gpb::Message& message, const FieldInfo* field, int index) {
        const gpb::Reflection& access = *message.GetReflection();
        const std::size_t before = out_.size();
#define MR_GET(Kind) (index < 0 ? access.Get##Kind(message, field) : access.GetRepeated##Kind(message, field, index))
        switch (field->cpp_type()) {
            case FieldInfo::CPPTYPE_INT32:
                append_integer(out_, MR_GET(Int32));
                break;
            case FieldInfo::CPPTYPE_INT64:
                append_integer(out_, MR_GET(Int64));
                break;
            case FieldInfo::CPPTYPE_UINT32:
                append_integer(out_, MR_GET(UInt32));
                break;
            case FieldInfo::CPPTYPE_UINT64:
                append_integer(out_, MR_GET(UInt64));
                break;
            case FieldInfo::CPPTYPE_DOUBLE:
                append_real(out_, MR_GET(Double));
                break;
            case FieldInfo::CPPTYPE_FLOAT:
                append_real(out_, MR_GET(Float));
                break;
            case FieldInfo::CPPTYPE_BOOL:
                out_ += MR_GET(Bool) ? "true" : "false";
                break;
            case FieldInfo::CPPTYPE_ENUM:
                if (const auto* const symbol = field->enum_type()->FindValueByNumber(MR_GET(EnumValue))) {
                    append_string(out_, symbol->name());
                } else {
                    append_integer(out_, MR_GET(EnumValue));
                }
                break;
            case FieldInfo::CPPTYPE_STRING:
                if (field->type() == FieldInfo::TYPE_BYTES) {
                    append_base64(out_, MR_GET(String));
                } else if (!append_string(out_, MR_GET(String))) {
                    return walk_.fail("a string is not UTF-8");
                }
                break;
            case FieldInfo::CPPTYPE_MESSAGE:
                return walk_.descend([&] { return print(MR_GET(Message)); });
        }
#undef MR_GET
        return walk_.spend(out_.size() - before);
    }

    Walk& walk_;
    std::string& out_;
};

class MessageFiller {
public:
    explicit MessageFiller(Walk& walk) : walk_{walk} {}

    bool fill(gpb::Message& message, const Json& value) {
        const gpb::Descriptor& type = *message.GetDescriptor();
        if (!pay_for(type, walk_)) return false;
        if (is_wrapper(type)) return add(message, type.field(0), value);
        if (is_timestamp(type) && value.is(Json::Kind::kString)) return fill_time(message, value);
        if (!value.is(Json::Kind::kObject)) return mismatch(type.full_name(), value);
        for (const Json& member : value.items) {
            const FieldInfo* field = type.FindFieldByName(member.key);
            if (field == nullptr) field = type.FindFieldByCamelcaseName(member.key);
            const bool filled = field != nullptr && !field->is_extension()
                                    ? fill_field(message, field, member)
                                    : walk_.fail(type.full_name() + " has no such field");
            if (!filled) return walk_.in_field(member.key);
        }
        return true;
    }

private:
    bool mismatch(const std::string& wanted, const Json& value) {
        return walk_.fail("expected " + wanted + ", found " + value.described());
    }

    bool fill_time(gpb::Message& time, const Json& value) {
        const std::optional<std::int64_t> micros = ticks_in(value.text, kMicros);
        const std::optional<std::int64_t> ticks = micros ? micros : ticks_in(value.text, kNanos);
        if (!ticks) return mismatch("a time such as 2026-12-18T10:00:30Z", value);
        const std::int64_t per_second = micros ? 1'000'000 : 1'000'000'000;
        const auto part = static_cast<std::int32_t>((*ticks % per_second + per_second) % per_second);
        const std::int64_t seconds = *ticks / per_second - (*ticks % per_second < 0 ? 1 : 0);
        time.GetReflection()->SetInt64(&time, time.GetDescriptor()->field(0), seconds);
        time.GetReflection()->SetInt32(&time, time.GetDescriptor()->field(1), micros ? part * 1000 : part);
        return true;
    }

    bool fill_field(gpb::Message& message, const FieldInfo* field, const Json& value) {
        if (value.is(Json::Kind::kNull)) return true;
        const gpb::OneofDescriptor* const oneof = field->real_containing_oneof();
        if (oneof != nullptr && message.GetReflection()->HasOneof(message, oneof)) {
            return walk_.fail("another field of the oneof " + oneof->name() + " is set too");
        }
        if (!field->is_repeated()) return add(message, field, value);
        if (!value.is(field->is_map() ? Json::Kind::kObject : Json::Kind::kArray)) {
            return mismatch(field->is_map() ? "an object" : "an array", value);
        }
        for (std::size_t i = 0; i < value.items.size(); ++i) {
            const Json& item = value.items[i];
            if (!field->is_map()) {
                if (!add(message, field, item)) return walk_.in_item(i);
                continue;
            }
            gpb::Message& entry = *message.GetReflection()->AddMessage(&message, field);
            Json key;
            key.kind = Json::Kind::kString;
            key.text = item.key;
            const gpb::Descriptor& type = *entry.GetDescriptor();
            if (!add(entry, type.map_key(), key) || !add(entry, type.map_value(), item))
                return walk_.in_field(item.key);
        }
        return true;
    }

    static std::optional<int> enum_number(const FieldInfo* field, const Json& value) {
        if (const auto* const symbol = field->enum_type()->FindValueByName(value.text)) return symbol->number();
        const std::optional<int> number = integer_in<int>(value.text);
        const bool is_open = field->file()->syntax() == gpb::FileDescriptor::SYNTAX_PROTO3;
        return number && (is_open || field->enum_type()->FindValueByNumber(*number)) ? number : std::nullopt;
    }

    static std::optional<std::string> bytes_of(const FieldInfo* field, const Json& value) {
        if (!value.is(Json::Kind::kString)) return std::nullopt;
        return field->type() == FieldInfo::TYPE_BYTES ? from_base64(value.text) : value.text;
    }

    // Like Protobuf's own JSON, this takes integers in quotes too.
    bool add(gpb::Message& message, const FieldInfo* field, const Json& value) {
        const gpb::Reflection& access = *message.GetReflection();
        const bool repeated = field->is_repeated();
        const auto put = [&](const auto& parsed, auto set, auto append) {
            if (!parsed)
                return mismatch(field->enum_type() ? field->enum_type()->full_name() : field->type_name(), value);
            (access.*(repeated ? append : set))(&message, field, *parsed);
            return true;
        };
#define MR_PUT(Kind, parsed) put(parsed, &gpb::Reflection::Set##Kind, &gpb::Reflection::Add##Kind)
        switch (field->cpp_type()) {
            case FieldInfo::CPPTYPE_INT32:
                return MR_PUT(Int32, integer_in<std::int32_t>(value.text));
            case FieldInfo::CPPTYPE_INT64:
                return MR_PUT(Int64, integer_in<std::int64_t>(value.text));
            case FieldInfo::CPPTYPE_UINT32:
                return MR_PUT(UInt32, integer_in<std::uint32_t>(value.text));
            case FieldInfo::CPPTYPE_UINT64:
                return MR_PUT(UInt64, integer_in<std::uint64_t>(value.text));
            case FieldInfo::CPPTYPE_DOUBLE:
                return MR_PUT(Double, double_in(value));
            case FieldInfo::CPPTYPE_FLOAT:
                return MR_PUT(Float, float_in(value));
            case FieldInfo::CPPTYPE_BOOL:
                if (value.text != "true" && value.text != "false") return mismatch("bool", value);
                return MR_PUT(Bool, std::optional{value.text == "true"});
            case FieldInfo::CPPTYPE_ENUM:
                return MR_PUT(EnumValue, enum_number(field, value));
            case FieldInfo::CPPTYPE_STRING:
                return MR_PUT(String, bytes_of(field, value));
            case FieldInfo::CPPTYPE_MESSAGE:
                break;
        }
#undef MR_PUT
        if (field->type() == FieldInfo::TYPE_GROUP) return walk_.fail("groups are not supported");
        gpb::Message& inner = *(repeated ? access.AddMessage(&message, field) : access.MutableMessage(&message, field));
        return walk_.descend([&] { return fill(inner, value); });
    }

    Walk& walk_;
};

}  // namespace

bool encode(const gpb::Message& prototype, const Json& value, Walk& walk, std::string& out) {
    const std::unique_ptr<gpb::Message> message{prototype.New()};
    if (!MessageFiller{walk}.fill(*message, value)) return false;
    if (message->IsInitialized()) return message->AppendPartialToString(&out);
    return walk.fail("required fields are missing: " + shown(message->InitializationErrorString()));
}

bool decode(const gpb::Message& prototype, std::string_view bytes, Walk& walk, std::string& out) {
    if (!survey(*prototype.GetDescriptor(), bytes, walk)) return false;
    const std::unique_ptr<gpb::Message> message{prototype.New()};
    if (!message->ParsePartialFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
        return walk.fail("it is no " + prototype.GetTypeName() + ", or nests deeper than 100 levels");
    }
    return MessagePrinter{walk, out}.print(*message);
}

}  // namespace millrace::schema::protobuf
