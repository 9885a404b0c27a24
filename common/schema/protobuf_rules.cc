// SPDX-License-Identifier: Apache-2.0
#include "common/schema/protobuf_rules.h"

#include <map>
#include <set>

#include <google/protobuf/descriptor.pb.h>

namespace millrace::schema::protobuf {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::OneofDescriptor;

// Types with the same result have the same encoding.
FieldDescriptor::Type wire_family(const FieldDescriptor& field) {
    switch (field.type()) {
        case FieldDescriptor::TYPE_INT32:
        case FieldDescriptor::TYPE_UINT32:
        case FieldDescriptor::TYPE_UINT64:
        case FieldDescriptor::TYPE_BOOL:
        case FieldDescriptor::TYPE_ENUM:
            return FieldDescriptor::TYPE_INT64;
        case FieldDescriptor::TYPE_SINT32:
            return FieldDescriptor::TYPE_SINT64;
        case FieldDescriptor::TYPE_SFIXED32:
            return FieldDescriptor::TYPE_FIXED32;
        case FieldDescriptor::TYPE_SFIXED64:
            return FieldDescriptor::TYPE_FIXED64;
        case FieldDescriptor::TYPE_STRING:
            return FieldDescriptor::TYPE_BYTES;
        default:
            return field.type();
    }
}

std::string type_title(const FieldDescriptor& field) {
    if (field.is_map()) return "map";
    return field.message_type() != nullptr ? field.message_type()->full_name() : field.type_name();
}

// A message may move to another package, because events do not carry its name.
std::string name_in_package(const FieldDescriptor& field) {
    if (field.is_map()) return "map<>";
    const std::string& package = field.message_type()->file()->package();
    return field.message_type()->full_name().substr(package.empty() ? 0 : package.size() + 1);
}

// Returns the reader's oneof that has the name of the writer's, or one of its fields.
const OneofDescriptor* counterpart(const OneofDescriptor& written, const Descriptor& reader) {
    if (const OneofDescriptor* const named = reader.FindOneofByName(written.name())) return named;
    for (int i = 0; i < written.field_count(); ++i) {
        const FieldDescriptor* const read = reader.FindFieldByNumber(written.field(i)->number());
        if (read != nullptr && read->real_containing_oneof() != nullptr) return read->real_containing_oneof();
    }
    return nullptr;
}

class MessageComparison {
public:
    explicit MessageComparison(Walk& walk) : walk_{walk} {}

    // Any message of the file can be the type of an event.
    void add_by_name(const Descriptor& writer, const google::protobuf::DescriptorPool& readers) {
        if (writer.options().map_entry()) return;
        if (const Descriptor* const reader = readers.FindMessageTypeByName(writer.full_name())) {
            add(writer, *reader);
        } else {
            conflicts_.push_back("the reader lacks the message " + writer.full_name());
        }
        for (int i = 0; i < writer.nested_type_count(); ++i) add_by_name(*writer.nested_type(i), readers);
    }

    std::vector<std::string> run() {
        while (!waiting_.empty() && !walk_.gave_up()) {
            const auto [writer, reader] = waiting_.back();
            waiting_.pop_back();
            if (walk_.spend(8 * static_cast<std::size_t>(1 + writer->field_count() + reader->field_count()))) {
                compare(*writer, *reader);
            }
        }
        return std::move(conflicts_);
    }

private:
    using Pair = std::pair<const Descriptor*, const Descriptor*>;

    void add(const Descriptor& writer, const Descriptor& reader) {
        if (seen_.emplace(&writer, &reader).second) waiting_.emplace_back(&writer, &reader);
    }

    void note(const FieldDescriptor& field, const std::string& why) {
        conflicts_.push_back("field " + field.full_name() + " (" + std::to_string(field.number()) + "): " + why);
    }

    void compare(const Descriptor& writer, const Descriptor& reader) {
        for (int i = 0; i < writer.field_count(); ++i) {
            const FieldDescriptor& written = *writer.field(i);
            if (reader.FindFieldByNumber(written.number()) != nullptr) continue;
            if (written.is_required()) note(written, "it is required, and the reader lacks it");
        }
        for (int i = 0; i < writer.real_oneof_decl_count(); ++i) {
            const OneofDescriptor& written = *writer.oneof_decl(i);
            const OneofDescriptor* const read = counterpart(written, reader);
            for (int k = 0; read != nullptr && k < written.field_count(); ++k) {
                if (reader.FindFieldByNumber(written.field(k)->number()) != nullptr) continue;
                note(*written.field(k), "the reader's oneof " + read->name() + " lacks it");
            }
        }
        std::vector<const FieldDescriptor*> extensions;
        writer.file()->pool()->FindAllExtensions(&writer, &extensions);
        walk_.spend(8 * extensions.size());
        for (const FieldDescriptor* const written : extensions) {
            const FieldDescriptor* read = reader.FindFieldByNumber(written->number());
            if (read == nullptr) read = reader.file()->pool()->FindExtensionByNumber(&reader, written->number());
            if (read != nullptr) compare(*written, *read);
        }
        for (int i = 0; i < writer.field_count(); ++i) {
            const auto* const read = reader.file()->pool()->FindExtensionByNumber(&reader, writer.field(i)->number());
            if (read != nullptr) compare(*writer.field(i), *read);
        }
        std::map<const void*, const FieldDescriptor*> first_in_oneof;
        for (int i = 0; i < reader.field_count(); ++i) {
            const FieldDescriptor& read = *reader.field(i);
            const FieldDescriptor* const written = writer.FindFieldByNumber(read.number());
            if (read.is_required() && (written == nullptr || !written->is_required())) {
                note(read, "only the reader requires it");
            }
            if (written == nullptr) continue;
            compare(*written, read);
            if (read.real_containing_oneof() == nullptr) continue;
            const auto [first, is_new] = first_in_oneof.emplace(read.real_containing_oneof(), written);
            const auto* const oneof = written->real_containing_oneof();
            if (!is_new && (oneof == nullptr || oneof != first->second->real_containing_oneof())) {
                note(read, "it shares a oneof with " + first->second->name() + ", but the writer can set both");
            }
        }
    }

    void compare(const FieldDescriptor& written, const FieldDescriptor& read) {
        const bool are_messages = written.message_type() != nullptr && read.message_type() != nullptr;
        if (wire_family(written) != wire_family(read) ||
            (are_messages && name_in_package(written) != name_in_package(read))) {
            note(read, "the reader's " + type_title(read) + " cannot take the writer's " + type_title(written));
        } else if (are_messages) {
            add(*written.message_type(), *read.message_type());
        } else if (written.is_repeated() != read.is_repeated() && wire_family(read) != FieldDescriptor::TYPE_BYTES) {
            note(read, "it is a number, and is repeated in only one of the schemas");
        }
    }

    Walk& walk_;
    std::set<Pair> seen_;
    std::vector<Pair> waiting_;
    std::vector<std::string> conflicts_;
};

}  // namespace

std::vector<std::string> conflicts_between(const google::protobuf::FileDescriptor& writer,
                                           const google::protobuf::FileDescriptor& reader, Walk& walk) {
    MessageComparison comparison{walk};
    for (int i = 0; i < writer.message_type_count(); ++i)
        comparison.add_by_name(*writer.message_type(i), *reader.pool());
    return comparison.run();
}

}  // namespace millrace::schema::protobuf
