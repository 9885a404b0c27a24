// SPDX-License-Identifier: Apache-2.0
//
// Prints a Protobuf message as JSON. The plain dialect has every field under its own name, so that all rows of a query
// have the same columns. The native one follows Protobuf's JSON mapping. A well-known type whose value has no form in
// that mapping appears as an object with its fields.
#include <cmath>
#include <map>
#include <memory>

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>
#include <google/protobuf/unknown_field_set.h>
#include <google/protobuf/wire_format.h>

#include "common/base/utf8.h"
#include "common/base/varint.h"
#include "common/schema/protobuf_values.h"

namespace millrace::schema::protobuf {
namespace {

using FieldInfo = gpb::FieldDescriptor;

constexpr std::int32_t kNanosMax = 999'999'999;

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
        if (field->type() == FieldInfo::TYPE_STRING && !is_utf8(inner)) {
            return walk.fail("a string is not UTF-8") || walk.in_field(field->name());
        }
        if (field->message_type() && !walk.descend([&] { return survey(*field->message_type(), inner, walk); })) {
            return walk.in_field(field->name());
        }
    }
    return true;
}

// Returns null after a fault.
std::unique_ptr<gpb::Message> parse_message(const Codec& codec, const gpb::Descriptor& type, std::string_view bytes,
                                            Walk& walk) {
    if (!survey(type, bytes, walk)) return nullptr;
    std::unique_ptr<gpb::Message> message{codec.factory.GetPrototype(&type)->New()};
    gpb::io::CodedInputStream input{reinterpret_cast<const std::uint8_t*>(bytes.data()),
                                    static_cast<int>(bytes.size())};
    // The survey has limited the depth.
    input.SetRecursionLimit(static_cast<int>(kDepthMax) + 1);
    if (message->MergePartialFromCodedStream(&input) && input.ConsumedEntireMessage()) return message;
    walk.fail("it is no " + type.full_name());
    return nullptr;
}

const gpb::UnknownFieldSet& unknown_fields(const gpb::Message& message) {
    return message.GetReflection()->GetUnknownFields(message);
}

// If a closed enum lacks the value of a map's entry, Protobuf counts the whole entry as an unknown field. The library
// leaves it in the map of a dynamic message, with the enum's first value.
bool is_unknown_entry(const gpb::Message& entry) {
    const FieldInfo* const value = entry.GetDescriptor()->map_value();
    const gpb::UnknownFieldSet& unknown = unknown_fields(entry);
    for (int i = 0; value->enum_type() != nullptr && i < unknown.field_count(); ++i) {
        if (unknown.field(i).number() == value->number()) return !entry.GetReflection()->HasField(entry, value);
    }
    return false;
}

// The library would write both fields of an entry, also one that is not set.
std::string without_known_value(const gpb::Message& entry) {
    std::string bytes;
    {
        gpb::io::StringOutputStream stream{&bytes};
        gpb::io::CodedOutputStream output{&stream};
        gpb::internal::WireFormat::SerializeFieldWithCachedSizes(entry.GetDescriptor()->map_key(), entry, &output);
        unknown_fields(entry).SerializeToCodedStream(&output);
    }
    return bytes;
}

std::string unknown_bytes(const gpb::Message& message) {
    std::string bytes;
    if (!unknown_fields(message).empty()) unknown_fields(message).SerializeToString(&bytes);
    const gpb::Descriptor& type = *message.GetDescriptor();
    const gpb::Reflection& access = *message.GetReflection();
    for (int number = 0; number < type.field_count(); ++number) {
        const FieldInfo* const field = type.field(number);
        if (!field->is_map() || field->message_type()->map_value()->enum_type() == nullptr) continue;
        for (int i = 0; i < access.FieldSize(message, field); ++i) {
            const gpb::Message& entry = access.GetRepeatedMessage(message, field, i);
            if (!is_unknown_entry(entry)) continue;
            const std::string inner = without_known_value(entry);
            append_varint(bytes, static_cast<std::uint64_t>(field->number()) << 3 | 2);
            append_varint(bytes, inner.size());
            bytes += inner;
        }
    }
    return bytes;
}

class MessagePrinter {
public:
    MessagePrinter(const Codec& codec, Walk& walk, std::string& out)
        : codec_{codec}, native_{codec.dialect == Dialect::kNative}, walk_{walk}, out_{out} {}

    bool print(const gpb::Message& message) {
        const gpb::Descriptor& type = *message.GetDescriptor();
        const bool has_unknown = codec_.prints_unknown && !unknown_fields(message).empty();
        const WellKnown kind = has_unknown ? WellKnown::kNo : well_known(type);
        if (kind == WellKnown::kWrapper) return print_one(message, type.field(0), -1);
        if (kind == WellKnown::kTimestamp && print_time(message)) return true;
        if (native_) {
            if (kind == WellKnown::kStruct || kind == WellKnown::kList) return print_field(message, type.field(0));
            if (kind == WellKnown::kValue) {
                const FieldInfo* const set =
                    message.GetReflection()->GetOneofFieldDescriptor(message, type.oneof_decl(0));
                if (set == type.field(1) && !std::isfinite(message.GetReflection()->GetDouble(message, set))) {
                    return walk_.fail(
                        "Protobuf's JSON has no form for a Value that is not finite; use the plain dialect");
                }
                return print_one(message, set != nullptr ? set : type.field(0), -1);
            }
            if (kind == WellKnown::kDuration && print_duration(message)) return true;
            if (kind == WellKnown::kFieldMask && print_mask(message)) return true;
            if (kind == WellKnown::kAny && print_any(message)) return true;
        }
        out_ += '{';
        return print_members(message);
    }

private:
    // Continues and closes an object.
    bool print_members(const gpb::Message& message) {
        const gpb::Descriptor& type = *message.GetDescriptor();
        for (int i = 0; i < type.field_count() && !native_; ++i) {
            if (!print_member(message, type.field(i))) return false;
        }
        std::vector<const FieldInfo*> set;
        if (native_ || type.extension_range_count() > 0) message.GetReflection()->ListFields(message, &set);
        for (const FieldInfo* const field : set) {
            if ((native_ || field->is_extension()) && !print_member(message, field)) return false;
        }
        if (const std::string unknown = codec_.prints_unknown ? unknown_bytes(message) : ""; !unknown.empty()) {
            out_.append(out_.back() == '{' ? "\"" : ",\"").append(kUnknownMember) += "\":";
            append_base64(out_, unknown);
        }
        out_ += '}';
        return !walk_.gave_up();
    }

    bool print_member(const gpb::Message& message, const FieldInfo* field) {
        const std::size_t before = out_.size();
        if (out_.back() != '{') out_ += ',';
        if (field->is_extension()) {
            out_.append("\"[").append(field->full_name()).append("]\"");
        } else if (!native_) {
            out_.append("\"").append(field->name()).append("\"");
        } else if (const std::size_t start = out_.size(); !append_string(out_, field->json_name())) {
            out_.resize(start);
            append_string(out_, field->name());
        }
        out_ += ':';
        return walk_.spend(out_.size() - before + 4) && print_field(message, field);
    }

    static std::pair<std::int64_t, std::int32_t> seconds_and_nanos(const gpb::Message& time) {
        return {time.GetReflection()->GetInt64(time, time.GetDescriptor()->field(0)),
                time.GetReflection()->GetInt32(time, time.GetDescriptor()->field(1))};
    }

    void print_fraction(std::int32_t nanos) {
        std::string digits = std::to_string(kNanosMax + 1 + nanos).substr(1);
        while (digits.size() > (native_ ? 0 : 6) && digits.ends_with("000")) digits.resize(digits.size() - 3);
        if (!digits.empty()) out_.append(".").append(digits);
    }

    // These four append nothing if they return false.
    bool print_time(const gpb::Message& time) {
        const auto [seconds, nanos] = seconds_and_nanos(time);
        if (nanos < 0 || nanos > kNanosMax || !append_time(out_, {TimeForm::Kind::kInstant, 0}, seconds)) return false;
        out_.resize(out_.size() - 2);
        print_fraction(nanos);
        out_ += "Z\"";
        return true;
    }

    bool print_duration(const gpb::Message& duration) {
        const auto [seconds, nanos] = seconds_and_nanos(duration);
        const bool negative = seconds < 0 || nanos < 0;
        if (seconds < -kDurationSecondsMax || seconds > kDurationSecondsMax || nanos < -kNanosMax ||
            nanos > kNanosMax || (negative && (seconds > 0 || nanos > 0))) {
            return false;
        }
        out_ += negative ? "\"-" : "\"";
        append_integer(out_, std::abs(seconds));
        print_fraction(std::abs(nanos));
        out_ += "s\"";
        return true;
    }

    bool print_mask(const gpb::Message& mask) {
        const FieldInfo* const paths = mask.GetDescriptor()->field(0);
        std::string text;
        for (int i = 0; i < mask.GetReflection()->FieldSize(mask, paths); ++i) {
            const std::string path = mask.GetReflection()->GetRepeatedString(mask, paths, i);
            if (path.empty()) return false;
            if (i > 0) text += ',';
            for (std::size_t at = 0; at < path.size(); ++at) {
                if (path[at] == ',' || (path[at] >= 'A' && path[at] <= 'Z')) return false;
                const bool joins = path[at] == '_';
                if (joins && (path[++at] < 'a' || path[at] > 'z')) return false;
                text += joins ? static_cast<char>(path[at] - 'a' + 'A') : path[at];
            }
        }
        // The survey has checked the UTF-8.
        return walk_.spend(text.size()) && append_string(out_, text);
    }

    bool print_any(const gpb::Message& any) {
        const std::string url = any.GetReflection()->GetString(any, any.GetDescriptor()->field(0));
        const gpb::Descriptor* const type = codec_.packed_type(url);
        if (type == nullptr) return false;
        const std::size_t before = out_.size();
        const std::string bytes = any.GetReflection()->GetString(any, any.GetDescriptor()->field(1));
        // Each Any inside another has its own copy of the bytes.
        const bool printed = walk_.spend(url.size() + 2 * bytes.size()) && walk_.descend([&] {
            const std::unique_ptr<gpb::Message> packed = parse_message(codec_, *type, bytes, walk_);
            if (packed == nullptr || !append_string(out_ += "{\"@type\":", url)) return false;
            if (well_known(*type) == WellKnown::kNo) return print_members(*packed);
            out_ += ",\"value\":";
            if (!print(*packed)) return false;
            out_ += '}';
            return true;
        });
        if (!printed) out_.resize(before);
        return printed;
    }

    bool print_field(const gpb::Message& message, const FieldInfo* field) {
        const gpb::Reflection& access = *message.GetReflection();
        if (field->is_map()) return print_map(message, field);
        if (!field->is_repeated()) {
            // A copy would store the default of an unset field, so that prints as null too.
            if (!field->has_presence() || access.HasField(message, field)) return print_one(message, field, -1);
            out_ += "null";
            return true;
        }
        out_ += '[';
        for (int i = 0; i < access.FieldSize(message, field); ++i) {
            if (i > 0) out_ += ',';
            if (!print_one(message, field, i)) return false;
        }
        out_ += ']';
        return true;
    }

    bool print_map(const gpb::Message& message, const FieldInfo* field) {
        const gpb::Reflection& access = *message.GetReflection();
        const FieldInfo* const key = field->message_type()->map_key();
        // Of two entries with one key, the last counts.
        std::vector<std::string> keys(static_cast<std::size_t>(access.FieldSize(message, field)));
        std::map<std::string_view, int> last;
        for (int i = 0; std::string& text : keys) {
            if (!MessagePrinter{codec_, walk_, text}.print_one(access.GetRepeatedMessage(message, field, i), key, -1)) {
                return false;
            }
            if (!text.starts_with('"')) text = '"' + text + '"';
            if (!is_unknown_entry(access.GetRepeatedMessage(message, field, i))) last[text] = i;
            ++i;
        }
        out_ += '{';
        for (int i = -1; const std::string& text : keys) {
            ++i;
            if (const auto counted = last.find(text); counted == last.end() || counted->second != i) continue;
            out_.append(out_.back() == '{' ? "" : ",").append(text) += ':';
            if (!print_one(access.GetRepeatedMessage(message, field, i), field->message_type()->map_value(), -1)) {
                return false;
            }
        }
        out_ += '}';
        return true;
    }

    template <class Integer>
    void print_long(Integer number) {
        if (native_) out_ += '"';
        append_integer(out_, number);
        if (native_) out_ += '"';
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
                print_long(MR_GET(Int64));
                break;
            case FieldInfo::CPPTYPE_UINT32:
                append_integer(out_, MR_GET(UInt32));
                break;
            case FieldInfo::CPPTYPE_UINT64:
                print_long(MR_GET(UInt64));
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
                if (native_ && is_null_value(*field) && MR_GET(EnumValue) == 0) {
                    out_ += "null";
                } else if (const auto* const symbol = field->enum_type()->FindValueByNumber(MR_GET(EnumValue))) {
                    append_string(out_, symbol->name());
                } else {
                    append_integer(out_, MR_GET(EnumValue));
                }
                break;
            case FieldInfo::CPPTYPE_STRING: {
                std::string scratch;
                const std::string& text = index < 0
                                              ? access.GetStringReference(message, field, &scratch)
                                              : access.GetRepeatedStringReference(message, field, index, &scratch);
                if (field->type() == FieldInfo::TYPE_BYTES) {
                    append_base64(out_, text);
                } else if (!append_string(out_, text)) {
                    return walk_.fail("a string is not UTF-8");
                }
                break;
            }
            case FieldInfo::CPPTYPE_MESSAGE:
                return walk_.descend([&] { return print(MR_GET(Message)); });
        }
#undef MR_GET
        return walk_.spend(out_.size() - before);
    }

    const Codec& codec_;
    const bool native_;
    Walk& walk_;
    std::string& out_;
};

}  // namespace

WellKnown well_known(const gpb::Descriptor& type) {
    // A schema may give its own types these names, but not its files.
    if (!type.file()->name().starts_with("google/protobuf/")) return WellKnown::kNo;
    switch (type.well_known_type()) {
        case gpb::Descriptor::WELLKNOWNTYPE_UNSPECIFIED:
            return WellKnown::kNo;
        case gpb::Descriptor::WELLKNOWNTYPE_TIMESTAMP:
            return WellKnown::kTimestamp;
        case gpb::Descriptor::WELLKNOWNTYPE_DURATION:
            return WellKnown::kDuration;
        case gpb::Descriptor::WELLKNOWNTYPE_FIELDMASK:
            return WellKnown::kFieldMask;
        case gpb::Descriptor::WELLKNOWNTYPE_ANY:
            return WellKnown::kAny;
        case gpb::Descriptor::WELLKNOWNTYPE_STRUCT:
            return WellKnown::kStruct;
        case gpb::Descriptor::WELLKNOWNTYPE_LISTVALUE:
            return WellKnown::kList;
        case gpb::Descriptor::WELLKNOWNTYPE_VALUE:
            return WellKnown::kValue;
        default:
            return WellKnown::kWrapper;
    }
}

const gpb::Descriptor* Codec::packed_type(std::string_view url) const {
    const std::string name{url.substr(url.rfind('/') + 1)};
    const gpb::Descriptor* type = pool.FindMessageTypeByName(name);
    if (type == nullptr && name.starts_with("google.protobuf.")) {
        type = gpb::DescriptorPool::generated_pool()->FindMessageTypeByName(name);
    }
    return type == nullptr || type->options().map_entry() ? nullptr : type;
}

Result<void> Codec::decode(const gpb::Descriptor& type, std::string_view bytes, std::string& out) const {
    Walk walk{message_steps_for(bytes.size())};
    const std::unique_ptr<gpb::Message> message = parse_message(*this, type, bytes, walk);
    return message != nullptr && MessagePrinter{*this, walk, out}.print(*message) ? ok() : walk.error();
}

}  // namespace millrace::schema::protobuf
