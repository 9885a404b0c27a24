// SPDX-License-Identifier: Apache-2.0
//
// Builds a Protobuf message from JSON. Both dialects take Protobuf's own JSON, and a well-known type as an object with
// its fields. They differ only where a text has both readings: the plain dialect then takes the one that it prints.
#include <memory>
#include <utility>

#include "common/base/base64.h"
#include "common/schema/protobuf_writer.h"

namespace millrace::schema::protobuf {
namespace {

// Printing a name, a number or a symbol takes fewer steps than this.
constexpr std::size_t kValueSteps = 8 * kTypeNameBytesMax;

Json string_value(std::string text) {
    Json value;
    value.kind = Json::Kind::kString;
    value.text = std::move(text);
    return value;
}

// Removes the fraction of a second from the text. Returns nothing if it is finer than a nanosecond.
std::optional<std::int32_t> take_nanos(std::string& text) {
    const std::size_t point = text.find('.');
    if (point == text.npos) return 0;
    const std::size_t end = std::min(text.find_first_not_of("0123456789", point + 1), text.size());
    std::string digits = text.substr(point + 1, end - point - 1);
    text.erase(point, end - point);
    if (digits.find_first_not_of('0', 9) != digits.npos) return std::nullopt;
    digits.resize(9, '0');
    return parse_number<std::int32_t>(digits);
}

class MessageFiller {
public:
    MessageFiller(const Codec& codec, Walk& walk, std::string& out)
        : codec_{codec}, native_{codec.dialect == Dialect::kNative}, walk_{walk}, out_{out} {}

    // Appends a message. `ignored` is a member that names no field.
    bool write(const gpb::Descriptor& type, const Json& value, const Json* ignored) {
        const std::size_t begin = out_.size();
        const bool outer_is_complete = std::exchange(is_complete_, true);
        if (!write_inner(type, value, ignored)) return false;
        if (std::exchange(is_complete_, outer_is_complete)) return true;
        const std::unique_ptr<gpb::Message> message{codec_.factory.GetPrototype(&type)->New()};
        // The library names them with their paths.
        (void)message->ParsePartialFromString(out_.substr(begin));
        return walk_.fail("required fields are missing: " + shown(message->InitializationErrorString()));
    }

    // More steps than the decoder needs for all that write() has built.
    std::size_t print_steps() const { return print_steps_; }

private:
    // How to read a Struct, a ListValue or a Value. The outermost one decides for all that it contains.
    enum class Reading : std::uint8_t { kOpen, kFields, kContent };

    bool write_inner(const gpb::Descriptor& type, const Json& value, const Json* ignored = nullptr) {
        MessageWriter message{type, out_};
        if (!fill(message, value, ignored)) return false;
        if (const FieldInfo* const twice = message.order_fields())
            return walk_.fail("the field " + twice->name() + " is given under two names");
        if (!message.has_required_fields()) is_complete_ = false;
        out_ += message.unknown;
        return true;
    }

    bool fill(MessageWriter& message, const Json& value, const Json* ignored) {
        const gpb::Descriptor& type = message.type;
        if (!pay_for(type, walk_)) return false;
        print_steps_ += kValueSteps;
        for (int i = 0; i < type.field_count(); ++i) {
            const FieldInfo& field = *type.field(i);
            print_steps_ += field.name().size() + (field.enum_type() != nullptr ? 4 * kValueSteps : 32);
        }
        const WellKnown kind = well_known(type);
        if (kind == WellKnown::kWrapper && value.find(kUnknownMember) == nullptr)
            return add(message, type.field(0), value);
        if (kind == WellKnown::kStruct || kind == WellKnown::kList || kind == WellKnown::kValue) {
            return fill_untyped(message, kind, value);
        }
        if (value.is(Json::Kind::kString)) {
            if (kind == WellKnown::kTimestamp) return fill_time(message, value);
            if (kind == WellKnown::kDuration) return fill_duration(message, value);
            if (kind == WellKnown::kFieldMask) return fill_mask(message, value);
        }
        if (kind == WellKnown::kAny && value.find("@type") != nullptr) return fill_any(message, value);
        // The decoder may unpack these bytes into any number of messages.
        if (kind == WellKnown::kAny) print_steps_ += message_steps_for(kEncodedEventBytesMax);
        return fill_members(message, value, ignored);
    }

    bool fill_members(MessageWriter& message, const Json& value, const Json* ignored = nullptr) {
        const gpb::Descriptor& type = message.type;
        if (!value.is(Json::Kind::kObject)) return mismatch(type.full_name(), value);
        for (const Json& member : value.items) {
            if (&member == ignored) continue;
            const FieldInfo* const field =
                field_named(type, member.key, static_cast<int>(&member - value.items.data()));
            const bool filled = field != nullptr ? fill_field(message, field, member) : fill_unknown(message, member);
            if (!filled) return walk_.in_field(member.key);
        }
        return true;
    }

    bool fill_unknown(MessageWriter& message, const Json& member) {
        if (member.key != kUnknownMember) return walk_.fail(message.type.full_name() + " has no such field");
        // SQL gives each row all columns.
        if (member.is(Json::Kind::kNull)) return true;
        std::optional<std::string> bytes = member.is(Json::Kind::kString) ? bytes_of(member) : std::nullopt;
        if (!bytes) return mismatch("bytes", member);
        message.unknown = std::move(*bytes);
        // This makes encode() check that the bytes are fields.
        print_steps_ += message_steps_for(kEncodedEventBytesMax);
        return true;
    }

    const FieldInfo* field_named(const gpb::Descriptor& type, const std::string& key, int position) {
        // Most programs print the fields in the schema's order, which saves the search.
        const bool is_in_order = position < type.field_count() && type.field(position)->name() == key;
        const FieldInfo* field = is_in_order ? type.field(position) : type.FindFieldByName(key);
        if (field == nullptr) field = type.FindFieldByCamelcaseName(key);
        if (field != nullptr && (!native_ || field->json_name() == key)) return field;
        if (!walk_.spend(static_cast<std::size_t>(type.field_count()))) return nullptr;
        for (int i = 0; i < type.field_count(); ++i) {
            if (type.field(i)->json_name() == key) return type.field(i);
        }
        if (!key.starts_with('[') || !key.ends_with(']')) return field;
        field = codec_.pool.FindExtensionByName(key.substr(1, key.size() - 2));
        return field != nullptr && field->containing_type() == &type && !type.options().message_set_wire_format()
                   ? field
                   : nullptr;
    }

    bool mismatch(const std::string& wanted, const Json& value) {
        return walk_.fail("expected " + wanted + ", found " + value.described());
    }

    bool fill_untyped(MessageWriter& message, WellKnown kind, const Json& value) {
        if (reading_ == Reading::kFields) {
            // A Value without a kind is invalid, so {} is an empty Struct.
            return (kind != WellKnown::kValue || !value.items.empty()) && fill_members(message, value);
        }
        if (reading_ == Reading::kContent) return fill_content(message, kind, value);
        bool filled = false;
        if (!native_ && value.is(Json::Kind::kObject)) {
            reading_ = Reading::kFields;
            filled = fill_untyped(message, kind, value);
        }
        if (!filled) {
            message.clear();
            reading_ = Reading::kContent;
            filled = fill_content(message, kind, value);
        }
        reading_ = Reading::kOpen;
        return filled;
    }

    bool fill_content(MessageWriter& message, WellKnown kind, const Json& value) {
        const gpb::Descriptor& type = message.type;
        if (kind != WellKnown::kValue) return fill_items(message, type.field(0), value);
        // These have the order of Json::Kind.
        static constexpr const char* kFields[] = {"null_value",   "bool_value", "number_value",
                                                  "string_value", "list_value", "struct_value"};
        return add(message, type.FindFieldByName(kFields[static_cast<std::size_t>(value.kind)]), value);
    }

    static bool set_time(MessageWriter& time, std::int64_t seconds, std::int32_t nanos) {
        time.put(time.type.field(0), seconds);
        time.put(time.type.field(1), nanos);
        return true;
    }

    bool fill_time(MessageWriter& time, const Json& value) {
        if (const std::optional<Instant> instant = instant_in(value.text)) {
            return set_time(time, instant->seconds, instant->nanos);
        }
        const std::string why = time_fault(value.text, {TimeForm::Kind::kInstant, 9});
        return walk_.fail("expected a time such as 2026-12-18T10:00:30Z, found " + value.described() +
                          (why.empty() ? "" : ": " + why));
    }

    bool fill_duration(MessageWriter& duration, const Json& value) {
        std::string text = value.text;
        const std::optional<std::int32_t> nanos = take_nanos(text);
        const auto seconds = text.ends_with('s') && value.text.find('.') != 0
                                 ? parse_number<std::int64_t>(text.substr(0, text.size() - 1))
                                 : std::nullopt;
        if (!nanos || !seconds || *seconds < -kDurationSecondsMax || *seconds > kDurationSecondsMax) {
            return mismatch("a duration such as 90s or -0.5s, in whole nanoseconds and up to 10,000 years", value);
        }
        return set_time(duration, *seconds, text.starts_with('-') ? -*nanos : *nanos);
    }

    bool fill_mask(MessageWriter& mask, const Json& value) {
        for (const std::string_view given : split(value.text, ",")) {
            std::string path;
            for (const char c : given) {
                const bool capital = c >= 'A' && c <= 'Z';
                if (capital) path += '_';
                path += capital ? static_cast<char>(c - 'A' + 'a') : c;
            }
            if (!walk_.spend(32) || !add(mask, mask.type.field(0), string_value(path))) return false;
        }
        return true;
    }

    bool fill_any(MessageWriter& any, const Json& value) {
        const std::string url{value.string_at("@type")};
        const gpb::Descriptor* const type = codec_.packed_type(url);
        if (type == nullptr) {
            return walk_.fail("the schema neither defines nor imports the type " + shown(url) +
                              "; import it, or give type_url and the value in Base64");
        }
        const Json* const content = value.find("value");
        // Some libraries treat Empty as a type with its own form.
        const bool wrapped =
            well_known(*type) != WellKnown::kNo || (content != nullptr && type->full_name() == "google.protobuf.Empty");
        if (wrapped && (content == nullptr || value.items.size() != 2)) {
            return walk_.fail("an Any with a " + type->full_name() + " needs just the members @type and value");
        }
        const std::size_t begin = out_.size();
        if (!walk_.descend([&] { return write(*type, wrapped ? *content : value, value.find("@type")); })) return false;
        const std::string bytes = out_.substr(begin);
        any.clear();
        print_steps_ += 4 * (url.size() + bytes.size());
        any.put(any.type.field(0), url);
        any.put(any.type.field(1), bytes);
        return walk_.spend(bytes.size());
    }

    bool fill_field(MessageWriter& message, const FieldInfo* field, const Json& value) {
        if (value.is(Json::Kind::kNull)) {
            // The plain dialect prints null for a field that is not set.
            const bool holds_null = is_null_value(*field) ||
                                    (field->message_type() && well_known(*field->message_type()) == WellKnown::kValue);
            if (!native_ || !holds_null || field->is_repeated()) return true;
        }
        if (!message.begin_field(field))
            return walk_.fail("another field of the oneof " + field->containing_oneof()->name() + " is set too");
        print_steps_ += kValueSteps + field->full_name().size();
        return field->is_repeated() ? fill_items(message, field, value) : add(message, field, value);
    }

    bool fill_items(MessageWriter& message, const FieldInfo* field, const Json& value) {
        if (!value.is(field->is_map() ? Json::Kind::kObject : Json::Kind::kArray)) {
            return mismatch(field->is_map() ? "an object" : "an array", value);
        }
        const auto add_all = [&] {
            for (std::size_t i = 0; i < value.items.size(); ++i) {
                const Json& item = value.items[i];
                if (field->is_map() && !add_entry(message, field, item)) return walk_.in_field(item.key);
                if (!field->is_map() && !add(message, field, item)) return walk_.in_item(i);
            }
            return true;
        };
        return field->is_packed() && !value.items.empty() ? message.put_sized(field, add_all) : add_all();
    }

    bool add_entry(MessageWriter& message, const FieldInfo* field, const Json& item) {
        const gpb::Descriptor& type = *field->message_type();
        const auto add_both = [&] {
            MessageWriter entry{type, out_};
            return add(entry, type.map_key(), string_value(item.key)) && add(entry, type.map_value(), item);
        };
        // The decoder counts an entry as a level.
        return walk_.descend([&] { return message.put_sized(field, add_both); });
    }

    static std::optional<int> enum_number(const FieldInfo* field, const Json& value) {
        if (const auto* const symbol = field->enum_type()->FindValueByName(value.text)) return symbol->number();
        const std::optional<int> number = integer_in<int>(value.text);
        const bool is_open = field->file()->syntax() == gpb::FileDescriptor::SYNTAX_PROTO3;
        return number && (is_open || field->enum_type()->FindValueByNumber(*number)) ? number : std::nullopt;
    }

    static std::optional<std::string> bytes_of(const Json& value) {
        if (auto bytes = from_base64(value.text)) return bytes;
        // Protobuf's JSON allows both alphabets, with or without padding.
        std::string text = value.text;
        std::ranges::replace(text, '-', '+');
        std::ranges::replace(text, '_', '/');
        return from_base64(text.append((4 - text.size() % 4) % 4, '='));
    }

    // Like Protobuf's own JSON, this takes numbers in quotes too.
    bool add(MessageWriter& message, const FieldInfo* field, const Json& value) {
        print_steps_ += kValueSteps + 8 * value.text.size();
        const auto put = [&](const auto& parsed) {
            if (!parsed)
                return mismatch(field->enum_type() ? field->enum_type()->full_name() : field->type_name(), value);
            message.put(field, *parsed);
            return true;
        };
        switch (field->cpp_type()) {
            case FieldInfo::CPPTYPE_INT32:
                return put(integer_in<std::int32_t>(value.text));
            case FieldInfo::CPPTYPE_INT64:
                return put(integer_in<std::int64_t>(value.text));
            case FieldInfo::CPPTYPE_UINT32:
                return put(integer_in<std::uint32_t>(value.text));
            case FieldInfo::CPPTYPE_UINT64:
                return put(integer_in<std::uint64_t>(value.text));
            case FieldInfo::CPPTYPE_DOUBLE:
                return put(double_in(value));
            case FieldInfo::CPPTYPE_FLOAT:
                return put(float_in(value));
            case FieldInfo::CPPTYPE_BOOL:
                if (value.text != "true" && value.text != "false") return mismatch("bool", value);
                return put(std::optional{value.text == "true"});
            case FieldInfo::CPPTYPE_ENUM:
                if (value.is(Json::Kind::kNull) && is_null_value(*field)) return put(std::optional{0});
                return put(enum_number(field, value));
            case FieldInfo::CPPTYPE_STRING:
                if (!value.is(Json::Kind::kString)) return mismatch(field->type_name(), value);
                return field->type() == FieldInfo::TYPE_BYTES ? put(bytes_of(value)) : put(&value.text);
            case FieldInfo::CPPTYPE_MESSAGE:
                break;
        }
        if (field->type() == FieldInfo::TYPE_GROUP) return walk_.fail("groups are not supported");
        const auto add_inner = [&] { return write_inner(*field->message_type(), value); };
        return walk_.descend([&] { return message.put_sized(field, add_inner); });
    }

    const Codec& codec_;
    const bool native_;
    Walk& walk_;
    std::string& out_;
    bool is_complete_ = true;  // no required field is missing
    Reading reading_ = Reading::kOpen;
    std::size_t print_steps_ = 0;
};

}  // namespace

Result<void> Codec::encode(const gpb::Descriptor& type, const Json& value, const Json* ignored,
                           std::string& out) const {
    Walk walk{message_steps_for(value.size())};
    MessageFiller filler{*this, walk, out};
    const std::size_t before = out.size();
    if (!filler.write(type, value, ignored)) {
        out.resize(before);
        return walk.error();
    }
    const std::string_view bytes = std::string_view{out}.substr(before);
    if (filler.print_steps() <= message_steps_for(bytes.size()) || bytes.size() > kEncodedEventBytesMax) return ok();
    for (const Dialect printed : {Dialect::kPlain, Dialect::kNative}) {
        std::string text;
        if (auto done = Codec{pool, factory, printed}.decode(type, bytes, text); !done) {
            return std::move(done).error().while_doing("checking that the event decodes");
        }
    }
    return ok();
}

}  // namespace millrace::schema::protobuf
