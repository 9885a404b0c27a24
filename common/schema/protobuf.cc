// SPDX-License-Identifier: Apache-2.0
//
// Protobuf behind the interface of schema.h. The library parses and links .proto files. It trusts its input, so this
// file first refuses whatever would overflow its stack or take it quadratic time.
#include <optional>
#include <set>

#include <google/protobuf/compiler/parser.h>
#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/dynamic_message.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include "common/base/base64.h"
#include "common/base/lines.h"
#include "common/base/varint.h"
#include "common/schema/formats.h"
#include "common/schema/protobuf_forms.h"
#include "common/schema/protobuf_kinds.h"
#include "common/schema/protobuf_known.h"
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

// Each attempt to link a file finds one more undefined option on each element.
constexpr int kLinkAttemptsMax = 8;
constexpr const char* kNoEditions = "editions are not supported; use syntax = \"proto3\" or \"proto2\"";

class FirstError final : public gpb::io::ErrorCollector, public gpb::DescriptorPool::ErrorCollector {
public:
    void AddError(int line, gpb::io::ColumnNumber, const std::string& message) override {
        if (text.empty()) text = "line " + std::to_string(line + 1) + ": " + message;
    }
    void AddError(const std::string&, const std::string& element, const gpb::Message* part, ErrorLocation location,
                  const std::string& message) override {
        if (const auto* const option = dynamic_cast<const gpb::UninterpretedOption*>(part)) {
            const std::string name = protobuf::option_name(*option);
            // Newer versions of Confluent's options have fields that ours lack.
            const bool is_newer = name.starts_with("(confluent.") || name.starts_with("(.confluent.");
            if (name.starts_with('(') && (location == OPTION_NAME || is_newer)) undefined_options.insert(name);
        }
        if (text.empty()) text = shown(element) + ": " + message;
    }

    Error error() const {
        std::string printable = text.substr(0, 400);
        std::ranges::replace_if(printable, [](char c) { return c < ' ' || c > '~'; }, '?');
        return invalid(printable);
    }

    std::string text;
    std::set<std::string> undefined_options;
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
            if (tokens.previous().type == gpb::io::Tokenizer::TYPE_START && tokens.current().text == "edition") {
                return invalid(kNoEditions);
            }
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
    if (const auto* const message = dynamic_cast<const gpb::DescriptorProto*>(&part)) {
        if (message->options().map_entry() && message->field_size() != 2) return true;
    } else if (const auto* const field = dynamic_cast<const gpb::FieldDescriptorProto*>(&part)) {
        if (field->has_extendee() && field->label() == gpb::FieldDescriptorProto::LABEL_REPEATED &&
            field->type_name().ends_with("Entry")) {
            return true;
        }
    } else if (const auto* const name = dynamic_cast<const gpb::UninterpretedOption::NamePart*>(&part)) {
        return name->name_part() == "map_entry" || name->name_part().ends_with(".map_entry");
    }
    const gpb::Reflection& access = *part.GetReflection();
    std::vector<const gpb::FieldDescriptor*> fields;
    access.ListFields(part, &fields);
    return std::ranges::any_of(fields, [&](const gpb::FieldDescriptor* field) {
        if (field->message_type() == nullptr) return false;
        if (!field->is_repeated()) return misuses_map_entry(access.GetMessage(part, field));
        for (int i = 0; i < access.FieldSize(part, field); ++i) {
            if (misuses_map_entry(access.GetRepeatedMessage(part, field, i))) return true;
        }
        return false;
    });
}

// No event has the type of a map's entry, so the writer of such an index has skipped the entries, as Java does with
// normalize.schemas. Returns the message that it meant, or null if that is in doubt.
const gpb::Descriptor* message_instead_of(const gpb::Descriptor& entry) {
    const gpb::Descriptor* const outer = entry.containing_type();
    const gpb::Descriptor* only = nullptr;
    for (int i = 0; outer != nullptr && entry.index() == 0 && i < outer->nested_type_count(); ++i) {
        if (outer->nested_type(i)->options().map_entry()) continue;
        if (only != nullptr) return nullptr;
        only = outer->nested_type(i);
    }
    return only;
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
        kinds_.emplace(*file_);
        if (gpb::FileDescriptorProto unused; !is_binary(source.text, unused)) {
            given_text_ = without_byte_order_mark(source.text);
        }
        return ok();
    }

    Format format() const override { return Format::kProtobuf; }
    std::string text() const override {
        const gpb::LogSilencer quiet;
        return given_text_.empty() ? protobuf::text_of(*file_) : given_text_;
    }
    std::string identity() const override { return file_->DebugString() + join(option_texts_, "\n"); }
    std::string meaning(bool normalized) const override {
        const gpb::LogSilencer quiet;
        return protobuf::meaning_of(*file_, factory_, normalized) + join(option_texts_, "\n");
    }
    std::vector<std::string> remarks() const override {
        std::vector<std::string> all;
        for (const std::string& name : undefined_options_) {
            all.push_back("no import defines the option " + shown(name) + " in this form, so it is only kept as text");
        }
        if (file_->message_type_count() + file_->enum_type_count() + file_->extension_count() == 0 &&
            file_->service_count() + file_->public_dependency_count() == 0) {
            all.emplace_back("the schema defines no message; note that only a line feed ends a // comment");
        }
        const gpb::Descriptor* const nested = protobuf::message_behind_a_map(*file_);
        if (nested != nullptr && !given_text_.empty() && given_text_.find("map_entry") == std::string::npos) {
            all.push_back("Java numbers the nested message " + nested->full_name() +
                          " differently, because it follows a map; if whole events have this type, declare it first");
        }
        all.resize(std::min(all.size(), kConflictsMax));
        return all;
    }
    std::string serialized() const override {
        gpb::FileDescriptorProto file;
        file_->CopyTo(&file);
        return to_base64(file.SerializeAsString());
    }

    Result<void> encode(const Json& value, std::string_view message, std::string& out, Dialect dialect) const override {
        const gpb::Descriptor* type = message.empty() ? kinds_->kind_of(value) : message_named(message);
        if (type == nullptr)
            return invalid("the schema has no message" + (message.empty() ? "" : " " + shown(message)));
        const Json* const label = label_in(value, *type);
        if (label != nullptr) {
            const gpb::Descriptor* const named = message_named(label->text.substr(label->text.rfind('/') + 1));
            if (named == nullptr) return invalid("field @type: the schema has no message " + shown(label->text));
            if (!message.empty() && named != type) {
                return invalid("field @type: expected " + type->full_name() + ", found " + label->described());
            }
            type = named;
        }
        std::vector<int> indexes;
        for (const gpb::Descriptor* at = type; at != nullptr; at = at->containing_type())
            indexes.push_back(at->index());
        // An empty list stands for the first message.
        if (indexes == std::vector{0}) indexes.clear();
        append_zigzag(out, std::ssize(indexes));
        for (auto index = indexes.rbegin(); index != indexes.rend(); ++index) append_zigzag(out, *index);
        return protobuf::Codec{pool_, factory_, dialect}.encode(*type, value, label, out);
    }

private:
    // Returns null unless the file itself has the message.
    const gpb::Descriptor* message_named(std::string_view name) const {
        const gpb::Descriptor* type = pool_.FindMessageTypeByName(std::string{name});
        if (type == nullptr) type = pool_.FindMessageTypeByName(file_->package() + "." + std::string{name});
        return type == nullptr || type->file() != file_ || type->options().map_entry() ? nullptr : type;
    }

    // Returns the member that names the event's message, or null.
    static const Json* label_in(const Json& value, const gpb::Descriptor& type) {
        const Json* const label = value.find("@type");
        for (int i = 0; label != nullptr && i < type.field_count(); ++i) {
            if (type.field(i)->json_name() == label->key) return nullptr;
        }
        return label;
    }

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
        if (file.syntax() == "editions") return invalid(kNoEditions);
        MR_TRY_VOID(check_sizes(file));
        protobuf::adopt_map_entries(file);
        if (misuses_map_entry(file)) {
            return invalid("map_entry is only for a nested message with a key and a value that a repeated field uses");
        }
        for (const std::string& import : file.dependency()) MR_TRY_VOID(provide(import));
        option_texts_ = protobuf::adopt_newer_options(file);
        undefined_options_.clear();
        for (int attempt = 1;; ++attempt) {
            FirstError errors;
            if (const gpb::FileDescriptor* const linked = link(file, errors)) return linked;
            if (errors.undefined_options.empty() || attempt == kLinkAttemptsMax) return errors.error();
            set_aside(file, errors.undefined_options);
        }
    }

    // Options do not change the encoding, and Confluent's parser takes those that no import defines.
    void set_aside(gpb::FileDescriptorProto& file, const std::set<std::string>& names) {
        protobuf::remove_options(file, [&](const std::string& place, gpb::Message&, gpb::UninterpretedOption& option) {
            if (!names.contains(protobuf::option_name(option))) return false;
            // In the package io.confluent.x, the library looks for (confluent.a) only below io.
            std::string& first = *option.mutable_name(0)->mutable_name_part();
            if (pool_.FindExtensionByName(first) != nullptr) {
                first.insert(0, ".");
                return false;
            }
            if (first.starts_with('.')) first.erase(0, 1);
            undefined_options_.insert(protobuf::option_name(option));
            option_texts_.push_back(protobuf::option_text(place, option));
            return true;
        });
        std::ranges::sort(option_texts_);
    }

    const gpb::FileDescriptor* link(const gpb::FileDescriptorProto& file, FirstError& errors) {
        // The library builds the value of an option before it has validated the value's type.
        const auto is_message = [](const std::string&, gpb::Message&, gpb::UninterpretedOption& option) {
            return option.has_aggregate_value();
        };
        if (gpb::FileDescriptorProto bare = file; protobuf::remove_options(bare, is_message)) {
            gpb::DescriptorPool trial{&pool_};
            if (trial.BuildFileCollectingErrors(bare, &errors) == nullptr) return nullptr;
        }
        return pool_.BuildFileCollectingErrors(file, &errors);
    }

    Result<void> provide(const std::string& name) {
        if (pool_.FindFileByName(name) != nullptr) return ok();
        if (const std::optional<std::string> text = protobuf::known_file(name)) {
            MR_TRY_VOID(add(name, *text));
            return ok();
        }
        const gpb::FileDescriptor* const built_in = name.starts_with("google/protobuf/")
                                                        ? gpb::DescriptorPool::generated_pool()->FindFileByName(name)
                                                        : nullptr;
        if (built_in == nullptr) return invalid("the import " + shown(name) + " needs a reference of that name");
        gpb::FileDescriptorProto file;
        built_in->CopyTo(&file);
        for (const std::string& import : file.dependency()) MR_TRY_VOID(provide(import));
        FirstError errors;
        return link(file, errors) != nullptr ? ok() : errors.error();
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
            if (type->options().map_entry()) type = message_instead_of(*type);
            if (type == nullptr) return nullptr;
        }
        return type;
    }

    Result<Decoder> make_decoder(const Schema& other, Dialect dialect) const override {
        const auto& writer = static_cast<const ProtobufSchema&>(other);
        return Decoder{[this, &writer, dialect](std::string_view body, std::string& out) -> Result<void> {
            const gpb::Descriptor* const written = writer.take_type(body);
            if (written == nullptr) return invalid("it names no message of its schema");
            const gpb::Descriptor* const type = pool_.FindMessageTypeByName(written->full_name());
            if (type == nullptr) return invalid("the reader lacks the message " + written->full_name());
            const std::size_t inside = out.size() + 1;
            // A reader with a schema of its own has chosen its fields, and Protobuf's own JSON has no place for others.
            const bool prints_unknown = &writer == this && dialect == Dialect::kPlain;
            MR_TRY_VOID((protobuf::Codec{pool_, factory_, dialect, prints_unknown}.decode(*type, body, out)));
            if (dialect == Dialect::kPlain && kinds_->needs_name(*type)) {
                out.insert(inside, R"("@type":")" + type->full_name() + (out[inside] == '}' ? "\"" : "\","));
            }
            return ok();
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
    std::optional<protobuf::EventKinds> kinds_;
    std::string given_text_;
    // These two belong to the file that was added last. The library has not seen these options.
    std::vector<std::string> option_texts_;
    std::set<std::string> undefined_options_;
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
