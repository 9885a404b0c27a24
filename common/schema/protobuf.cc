// SPDX-License-Identifier: Apache-2.0
//
// Protobuf behind the interface of schema.h. The library parses and links .proto files. It trusts its input, so this
// file first refuses whatever would overflow its stack or take it quadratic time.
#include <google/protobuf/compiler/parser.h>
#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/dynamic_message.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include "common/base/base64.h"
#include "common/base/lines.h"
#include "common/schema/formats.h"
#include "common/schema/protobuf_rules.h"
#include "common/schema/protobuf_values.h"
#include "common/schema/scalars.h"

namespace millrace::schema {
namespace {

namespace gpb = google::protobuf;

constexpr int kProtoDepthMax = 32;
constexpr int kProtoListMax = 2000;
constexpr std::size_t kProtoStringBytesMax = 1024;
constexpr std::size_t kProtoOptionBytesMax = 8192;
// These two count for a schema together with its references.
constexpr int kProtoMessagesMax = 2000;
constexpr int kProtoRangesMax = 500;

// Confluent's serializers expect a registry to know these files. Only their fields matter here.
constexpr std::pair<std::string_view, std::string_view> kKnownFiles[] = {
    {"confluent/meta.proto",
     "package confluent; import 'google/protobuf/descriptor.proto';"
     "message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; }"
     "extend google.protobuf.FileOptions { Meta file_meta = 1088; }"
     "extend google.protobuf.MessageOptions { Meta message_meta = 1088; }"
     "extend google.protobuf.FieldOptions { Meta field_meta = 1088; }"
     "extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }"
     "extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }"},
    {"confluent/type/decimal.proto",
     "package confluent.type; message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }"},
    {"google/type/date.proto", "package google.type; message Date { int32 year = 1; int32 month = 2; int32 day = 3; }"},
    {"google/type/latlng.proto", "package google.type; message LatLng { double latitude = 1; double longitude = 2; }"},
    {"google/type/money.proto",
     "package google.type; message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }"},
    {"google/type/timeofday.proto",
     "package google.type;"
     "message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }"},
};

class FirstError final : public gpb::io::ErrorCollector, public gpb::DescriptorPool::ErrorCollector {
public:
    void AddError(int line, gpb::io::ColumnNumber, const std::string& message) override {
        if (text.empty()) text = "line " + std::to_string(line + 1) + ": " + message;
    }
    void AddError(const std::string&, const std::string& element, const gpb::Message*, ErrorLocation,
                  const std::string& message) override {
        if (text.empty()) text = shown(element) + ": " + message;
    }

    Error error() const {
        std::string printable = text.substr(0, 400);
        std::ranges::replace_if(printable, [](char c) { return c < ' ' || c > '~'; }, '?');
        return invalid(printable);
    }

    std::string text;
};

bool is_binary(std::string_view text, gpb::FileDescriptorProto& file) {
    const std::optional<std::string> bytes = from_base64(trimmed(text));
    return bytes && file.ParseFromString(*bytes);
}

Result<void> parse_proto_text(std::string_view text, gpb::FileDescriptorProto& file) {
    if (std::string scratch; !append_string(scratch, text)) return invalid("the schema is not UTF-8");
    FirstError errors;
    {
        gpb::io::ArrayInputStream input{text.data(), static_cast<int>(text.size())};
        gpb::io::Tokenizer tokens{&input, &errors};
        for (int depth = 0; tokens.Next();) {
            if (tokens.current().text == "}") depth = std::max(0, depth - 1);
            if (tokens.current().text == "{" && ++depth > kProtoDepthMax) {
                return Error{ErrorCode::kTooLarge, "the schema nests deeper than " + counted(kProtoDepthMax, "level")};
            }
        }
    }
    gpb::io::ArrayInputStream input{text.data(), static_cast<int>(text.size())};
    gpb::io::Tokenizer tokens{&input, &errors};
    gpb::compiler::Parser parser;
    parser.RecordErrorsTo(&errors);
    if (!errors.text.empty() || !parser.Parse(&tokens, &file)) return errors.error();
    file.clear_source_code_info();
    return ok();
}

// The library aborts when a dynamic message has a weak field.
bool makes_field_weak(const gpb::Message& part) {
    if (const auto* const options = dynamic_cast<const gpb::FieldOptions*>(&part)) return options->weak();
    const auto* const name = dynamic_cast<const gpb::UninterpretedOption::NamePart*>(&part);
    return name != nullptr && (name->name_part() == "weak" || name->name_part().ends_with(".weak"));
}

// The library validates an entry type only where a map uses it, but trusts the mark everywhere, also in extensions.
bool misuses_map_entry(const gpb::Message& part) {
    if (const auto* const message = dynamic_cast<const gpb::DescriptorProto*>(&part))
        return message->options().map_entry() && message->field_size() != 2;
    if (const auto* const field = dynamic_cast<const gpb::FieldDescriptorProto*>(&part)) {
        return field->has_extendee() && field->label() == gpb::FieldDescriptorProto::LABEL_REPEATED &&
               field->type_name().ends_with("Entry");
    }
    const auto* const name = dynamic_cast<const gpb::UninterpretedOption::NamePart*>(&part);
    return name != nullptr && (name->name_part() == "map_entry" || name->name_part().ends_with(".map_entry"));
}

// Removes the options whose value is a message in braces. Returns whether there were any.
bool drop_message_options(gpb::Message& part) {
    const gpb::Reflection& access = *part.GetReflection();
    std::vector<const gpb::FieldDescriptor*> fields;
    access.ListFields(part, &fields);
    bool dropped = false;
    for (const gpb::FieldDescriptor* const field : fields) {
        if (field->message_type() == nullptr) continue;
        if (!field->is_repeated()) dropped |= drop_message_options(*access.MutableMessage(&part, field));
        for (int i = field->is_repeated() ? access.FieldSize(part, field) : 0; i-- > 0;) {
            gpb::Message& item = *access.MutableRepeatedMessage(&part, field, i);
            const auto* const option = dynamic_cast<const gpb::UninterpretedOption*>(&item);
            if (option == nullptr || !option->has_aggregate_value()) {
                dropped |= drop_message_options(item);
                continue;
            }
            access.SwapElements(&part, field, i, access.FieldSize(part, field) - 1);
            access.RemoveLast(&part, field);
            dropped = true;
        }
    }
    return dropped;
}

class ProtobufSchema final : public Schema {
public:
    Result<void> load(const Source& source) {
        const gpb::LogSilencer quiet;
        for (const Source::Import& import : source.imports) {
            // The codec relies on the fields of the well-known types, so nobody may replace them.
            if (import.name.starts_with("google/protobuf/")) continue;
            if (auto file = add(import.name, import.text); !file) {
                return std::move(file).error().while_doing(shown(import.name));
            }
        }
        MR_TRY(file_, add("default", source.text));
        if (gpb::FileDescriptorProto unused; !is_binary(source.text, unused)) {
            given_text_ = without_byte_order_mark(source.text);
        }
        return ok();
    }

    Format format() const override { return Format::kProtobuf; }
    std::string text() const override { return given_text_.empty() ? file_->DebugString() : given_text_; }
    std::string identity() const override { return file_->DebugString(); }
    std::string serialized() const override {
        gpb::FileDescriptorProto file;
        file_->CopyTo(&file);
        return to_base64(file.SerializeAsString());
    }

    Result<void> encode(const Json& value, std::string_view message, std::string& out, Dialect) const override {
        const gpb::Descriptor* type = file_->message_type_count() > 0 ? file_->message_type(0) : nullptr;
        if (!message.empty()) {
            type = pool_.FindMessageTypeByName(std::string{message});
            if (type == nullptr) type = pool_.FindMessageTypeByName(file_->package() + "." + std::string{message});
        }
        if (type == nullptr || type->file() != file_) {
            return invalid("the schema has no message" + (message.empty() ? "" : " " + shown(message)));
        }
        std::vector<int> indexes;
        for (const gpb::Descriptor* at = type; at != nullptr; at = at->containing_type())
            indexes.push_back(at->index());
        // An empty list stands for the first message.
        if (indexes == std::vector{0}) indexes.clear();
        append_zigzag(out, std::ssize(indexes));
        for (auto index = indexes.rbegin(); index != indexes.rend(); ++index) append_zigzag(out, *index);
        Walk walk{steps_for(value.size())};
        return protobuf::encode(*factory_.GetPrototype(type), value, walk, out) ? ok() : walk.error();
    }

private:
    Result<void> check_sizes(const gpb::Message& part) {
        const auto too_much = [](int most, const char* what) {
            return Error{ErrorCode::kTooLarge, "the schema has over " + std::to_string(most) + " " + what};
        };
        const gpb::Reflection& access = *part.GetReflection();
        const std::string& type = part.GetDescriptor()->name();
        if (type == "DescriptorProto" && ++messages_ > kProtoMessagesMax)
            return too_much(kProtoMessagesMax, "messages");
        if (type.ends_with("Range") && ++ranges_ > kProtoRangesMax) return too_much(kProtoRangesMax, "reserved ranges");
        if (makes_field_weak(part)) return invalid("weak fields are not supported");
        if (misuses_map_entry(part)) return invalid("map_entry is only for fields that are declared with map<>");
        // The library builds messages from custom options when it prints them.
        if (type.ends_with("Options") && part.ByteSizeLong() > kProtoOptionBytesMax) {
            return too_much(static_cast<int>(kProtoOptionBytesMax), "bytes in an option list");
        }
        std::vector<const gpb::FieldDescriptor*> fields;
        access.ListFields(part, &fields);
        for (const gpb::FieldDescriptor* const field : fields) {
            const int count = field->is_repeated() ? access.FieldSize(part, field) : 1;
            if (count > kProtoListMax) return too_much(kProtoListMax, "entries in one list");
            for (int i = 0; i < count && field->message_type() != nullptr; ++i) {
                MR_TRY_VOID(check_sizes(field->is_repeated() ? access.GetRepeatedMessage(part, field, i)
                                                             : access.GetMessage(part, field)));
            }
            if (field->is_repeated() || field->cpp_type() != gpb::FieldDescriptor::CPPTYPE_STRING) continue;
            const std::size_t most = field->name().ends_with("value") ? kProtoStringBytesMax : kTypeNameBytesMax;
            if (access.GetString(part, field).size() > most && !type.ends_with("Options")) {
                return too_much(static_cast<int>(most), "bytes in a name, a default or an option");
            }
        }
        return ok();
    }

    Result<const gpb::FileDescriptor*> add(const std::string& name, std::string_view text) {
        gpb::FileDescriptorProto file;
        if (!is_binary(text, file)) {
            file.Clear();
            MR_TRY_VOID(parse_proto_text(without_byte_order_mark(text), file));
        }
        file.set_name(name);
        file.clear_source_code_info();
        MR_TRY_VOID(check_sizes(file));
        return link(file);
    }

    Result<const gpb::FileDescriptor*> link(const gpb::FileDescriptorProto& file) {
        for (const std::string& name : file.dependency()) MR_TRY_VOID(provide(name));
        FirstError errors;
        // The library builds the value of an option before it has validated the value's type.
        if (gpb::FileDescriptorProto bare = file; drop_message_options(bare)) {
            gpb::DescriptorPool trial{&pool_};
            if (trial.BuildFileCollectingErrors(bare, &errors) == nullptr) return errors.error();
        }
        const gpb::FileDescriptor* const linked = pool_.BuildFileCollectingErrors(file, &errors);
        if (linked == nullptr) return errors.error();
        return linked;
    }

    Result<void> provide(const std::string& name) {
        if (pool_.FindFileByName(name) != nullptr) return ok();
        for (const auto& [known, text] : kKnownFiles) {
            if (known != name) continue;
            MR_TRY_VOID(add(name, "syntax = 'proto3';" + std::string{text}));
            return ok();
        }
        const gpb::FileDescriptor* const built_in = name.starts_with("google/protobuf/")
                                                        ? gpb::DescriptorPool::generated_pool()->FindFileByName(name)
                                                        : nullptr;
        if (built_in == nullptr) return invalid("the import " + shown(name) + " needs a reference of that name");
        gpb::FileDescriptorProto file;
        built_in->CopyTo(&file);
        MR_TRY_VOID(link(file));
        return ok();
    }

    // Removes the message's indexes from the front of a body.
    const gpb::Descriptor* take_type(std::string_view& body) const {
        std::int64_t count = 0;
        if (!take_zigzag(body, count) || count < 0) return nullptr;
        const gpb::Descriptor* type = nullptr;
        for (std::int64_t level = 0; level < std::max<std::int64_t>(count, 1); ++level) {
            std::int64_t index = 0;
            if (count > 0 && !take_zigzag(body, index)) return nullptr;
            if (index < 0 || index >= (type ? type->nested_type_count() : file_->message_type_count())) return nullptr;
            type = type ? type->nested_type(static_cast<int>(index)) : file_->message_type(static_cast<int>(index));
        }
        return type;
    }

    Result<Decoder> make_decoder(const Schema& other, Dialect) const override {
        const auto& writer = static_cast<const ProtobufSchema&>(other);
        return Decoder{[this, &writer](std::string_view body, std::string& out) -> Result<void> {
            const gpb::Descriptor* const written = writer.take_type(body);
            if (written == nullptr) return invalid("it names no message of its schema");
            const gpb::Descriptor* const type = pool_.FindMessageTypeByName(written->full_name());
            if (type == nullptr) return invalid("the reader lacks the message " + written->full_name());
            Walk walk{steps_for(body.size())};
            return protobuf::decode(*factory_.GetPrototype(type), body, walk, out) ? ok() : walk.error();
        }};
    }

    std::vector<std::string> compare(const Schema& writer, Walk& walk) const override {
        auto conflicts = protobuf::conflicts_between(*static_cast<const ProtobufSchema&>(writer).file_, *file_, walk);
        conflicts.resize(std::min(conflicts.size(), kConflictsMax));
        return conflicts;
    }

    gpb::DescriptorPool pool_;
    mutable gpb::DynamicMessageFactory factory_{&pool_};  // has its own lock
    const gpb::FileDescriptor* file_ = nullptr;
    std::string given_text_;
    int messages_ = 0;
    int ranges_ = 0;
};

}  // namespace

Result<std::shared_ptr<const Schema>> parse_protobuf(const Source& source) {
    auto schema = std::make_shared<ProtobufSchema>();
    MR_TRY_VOID(schema->load(source));
    return std::shared_ptr<const Schema>{std::move(schema)};
}

}  // namespace millrace::schema
