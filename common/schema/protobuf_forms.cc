// SPDX-License-Identifier: Apache-2.0
#include "common/schema/protobuf_forms.h"

#include <algorithm>
#include <map>
#include <memory>
#include <tuple>

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

namespace millrace::schema::protobuf {
namespace {

using MessageProto = gpb::DescriptorProto;
using FieldProto = gpb::FieldDescriptorProto;

// Calls `visit` for a part of a file and for all parts inside it, the inner ones first.
using PartVisitor = std::function<void(const std::string& place, gpb::Message& part)>;
void visit_parts(gpb::Message& part, const std::string& place, const PartVisitor& visit) {
    const gpb::Reflection& access = *part.GetReflection();
    std::vector<const gpb::FieldDescriptor*> fields;
    access.ListFields(part, &fields);
    for (const gpb::FieldDescriptor* const field : fields) {
        if (field->message_type() == nullptr || !field->is_repeated()) continue;
        const gpb::FieldDescriptor* const name = field->message_type()->FindFieldByName("name");
        for (int i = 0; i < access.FieldSize(part, field); ++i) {
            gpb::Message& inner = *access.MutableRepeatedMessage(&part, field, i);
            visit_parts(inner, name ? place + "." + inner.GetReflection()->GetString(inner, name) : place, visit);
        }
    }
    visit(place, part);
}

void visit_messages(gpb::FileDescriptorProto& file,
                    const std::function<void(const std::string&, MessageProto&)>& visit) {
    visit_parts(file, file.package().empty() ? "" : "." + file.package(), [&](const std::string& place, auto& part) {
        if (auto* const message = dynamic_cast<MessageProto*>(&part)) visit(place, *message);
    });
}

// Returns null if the part has none.
gpb::Message* options_of(gpb::Message& part) {
    const gpb::FieldDescriptor* const field = part.GetDescriptor()->FindFieldByName("options");
    if (field == nullptr || !part.GetReflection()->HasField(part, field)) return nullptr;
    return part.GetReflection()->MutableMessage(&part, field);
}

std::string camel_case(std::string_view name, bool capital) {
    std::string joined;
    for (const char c : name) {
        if (c != '_') joined += capital && c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
        capital = c == '_';
    }
    return joined;
}

void adopt_entries_of(const std::string& place, MessageProto& message) {
    std::multimap<std::string, FieldProto*> lists;
    for (FieldProto& field : *message.mutable_field()) {
        if (field.label() != FieldProto::LABEL_REPEATED) continue;
        lists.emplace(field.type_name().substr(field.type_name().rfind('.') + 1), &field);
    }
    for (MessageProto& entry : *message.mutable_nested_type()) {
        const auto& given = entry.options().uninterpreted_option();
        const bool spelled_out =
            given.size() == 1 && option_name(given[0]) == "map_entry" && given[0].identifier_value() == "true";
        if ((!spelled_out && !entry.options().map_entry()) || entry.field_size() != 2) continue;
        const std::string full_name = place + "." + entry.name();
        const auto [first, last] = lists.equal_range(entry.name());
        const auto user = std::find_if(first, last, [&](const auto& list) {
            const std::string& type = list.second->type_name();
            return type == full_name || full_name.ends_with("." + type);
        });
        if (user == last) continue;
        // The library checks the rest of the entry's shape, because a field uses it.
        if (spelled_out) entry.mutable_options()->clear_uninterpreted_option();
        entry.mutable_options()->set_map_entry(true);
        // Java has its own names for the entries of a dynamic message.
        const std::string name = camel_case(user->second->name(), true) + "Entry";
        if (name == entry.name()) continue;
        entry.set_name(name);
        user->second->set_type_name(place + "." + name);
    }
}

template <class Item, class Key>
void sort_by(gpb::RepeatedPtrField<Item>& items, Key key, int first = 0) {
    if (items.size() <= first) return;
    // A multimap keeps the order of equal keys.
    std::multimap<decltype(key(items[0])), Item*> sorted;
    for (int i = first; i < items.size(); ++i) sorted.emplace(key(items[i]), &items[i]);
    for (auto at = items.pointer_begin() + first; const auto& [unused, item] : sorted) *at++ = item;
}

template <class Part>
void sort_reserved(Part& part) {
    sort_by(*part.mutable_reserved_range(), [](const auto& range) { return range.start(); });
    sort_by(*part.mutable_reserved_name(), [](const std::string& name) { return name; });
}

void sort_extensions(gpb::RepeatedPtrField<FieldProto>& fields) {
    sort_by(fields, [](const FieldProto& field) { return std::pair{field.extendee(), field.number()}; });
}

void settle_message(MessageProto& message, bool normalized) {
    // Java prints the oneofs behind the other fields.
    sort_by(*message.mutable_field(), [&](const FieldProto& field) {
        return normalized ? field.number() : field.has_oneof_index() && !field.proto3_optional();
    });
    // The oneofs get the order of their first fields.
    std::map<int, int> moved;
    gpb::RepeatedPtrField<gpb::OneofDescriptorProto> oneofs;
    for (FieldProto& field : *message.mutable_field()) {
        if (!field.has_oneof_index()) continue;
        const auto [at, is_new] = moved.emplace(field.oneof_index(), oneofs.size());
        if (is_new) *oneofs.Add() = message.oneof_decl(field.oneof_index());
        if (field.proto3_optional()) oneofs[at->second].clear_name();
        field.set_oneof_index(at->second);
    }
    message.mutable_oneof_decl()->Swap(&oneofs);
    // No event has the type of an entry, so entries may swap their positions.
    std::vector<MessageProto*> slots;
    std::map<std::string, MessageProto> entries;
    for (MessageProto& nested : *message.mutable_nested_type()) {
        if (!nested.options().map_entry()) continue;
        slots.push_back(&nested);
        entries[nested.name()] = nested;
    }
    for (auto slot = slots.begin(); const auto& [name, entry] : entries) **slot++ = entry;
    sort_extensions(*message.mutable_extension());
    if (!normalized) return;
    sort_reserved(message);
    sort_by(*message.mutable_extension_range(), [](const auto& range) { return range.start(); });
}

void settle_imports(gpb::FileDescriptorProto& file, bool normalized) {
    for (const int index : file.public_dependency()) file.mutable_dependency(index)->insert(0, "\n");
    file.clear_public_dependency();
    file.clear_weak_dependency();
    // Java prints the public imports last.
    sort_by(*file.mutable_dependency(),
            [&](const std::string& name) { return std::pair{name.starts_with('\n'), normalized ? name : ""}; });
}

// The bytes of custom options depend on their order and spelling until a message of their real type has read them.
void settle_options(gpb::Message& part, const gpb::DescriptorPool& pool, gpb::MessageFactory& factory) {
    gpb::Message* const options = options_of(part);
    if (options == nullptr) return;
    if (const gpb::Descriptor* const type = pool.FindMessageTypeByName(options->GetDescriptor()->full_name());
        type != nullptr && type->file()->name() == "google/protobuf/descriptor.proto") {
        const std::unique_ptr<gpb::Message> typed{factory.GetPrototype(type)->New()};
        if (typed->ParsePartialFromString(options->SerializePartialAsString())) {
            std::string bytes;
            {
                gpb::io::StringOutputStream sink{&bytes};
                gpb::io::CodedOutputStream coded{&sink};
                coded.SetSerializationDeterministic(true);
                typed->SerializePartialToCodedStream(&coded);
            }
            options->ParsePartialFromString(bytes);
        }
    }
    if (options->ByteSizeLong() > 0) return;
    part.GetReflection()->ClearField(&part, part.GetDescriptor()->FindFieldByName("options"));
}

const gpb::Descriptor* first_behind_a_map(const gpb::Descriptor& message) {
    bool has_entry = false;
    for (int i = 0; i < message.nested_type_count(); ++i) {
        const gpb::Descriptor* const nested = message.nested_type(i);
        if (nested->options().map_entry()) {
            has_entry = true;
        } else if (const gpb::Descriptor* const found = has_entry ? nested : first_behind_a_map(*nested)) {
            return found;
        }
    }
    return nullptr;
}

}  // namespace

void adopt_map_entries(gpb::FileDescriptorProto& file) { visit_messages(file, adopt_entries_of); }

std::string option_name(const gpb::UninterpretedOption& option) {
    std::string name;
    for (const auto& part : option.name()) {
        if (!name.empty()) name += '.';
        name += part.is_extension() ? "(" + part.name_part() + ")" : part.name_part();
    }
    return name;
}

std::string option_text(const std::string& place, const gpb::UninterpretedOption& option) {
    return place + " " + option.ShortDebugString();
}

bool remove_options(gpb::FileDescriptorProto& file, const OptionFilter& unwanted) {
    bool removed = false;
    visit_parts(file, "", [&](const std::string& place, gpb::Message& part) {
        gpb::Message* const options = options_of(part);
        if (options == nullptr) return;
        const gpb::Reflection& access = *options->GetReflection();
        const gpb::FieldDescriptor* const list = options->GetDescriptor()->FindFieldByName("uninterpreted_option");
        int kept = 0;
        for (int i = 0; i < access.FieldSize(*options, list); ++i) {
            auto& option = static_cast<gpb::UninterpretedOption&>(*access.MutableRepeatedMessage(options, list, i));
            if (!unwanted(place, *options, option)) access.SwapElements(options, list, kept++, i);
        }
        for (; access.FieldSize(*options, list) > kept; removed = true) access.RemoveLast(options, list);
    });
    return removed;
}

std::vector<std::string> adopt_newer_options(gpb::FileDescriptorProto& file) {
    // A flag gets the number that it has in a newer descriptor. The others, with 0, only concern compilers.
    static constexpr std::tuple<std::string_view, std::string_view, int> kNewer[] = {
        {"FieldOptions", "debug_redact", 16},
        {"EnumValueOptions", "debug_redact", 3},
        {"MessageOptions", "deprecated_legacy_json_field_conflicts", 11},
        {"EnumOptions", "deprecated_legacy_json_field_conflicts", 6},
        {"FieldOptions", "retention", 0},
        {"FieldOptions", "targets", 0},
        {"FieldOptions", "edition_defaults", 0},
        {"FieldOptions", "feature_support", 0},
        {"EnumValueOptions", "feature_support", 0},
        {"ExtensionRangeOptions", "declaration", 0},
        {"ExtensionRangeOptions", "verification", 0},
    };
    std::vector<std::string> texts;
    remove_options(file, [&](const std::string& place, gpb::Message& options, gpb::UninterpretedOption& option) {
        const gpb::Descriptor& type = *options.GetDescriptor();
        if (option.name_size() == 0 || option.name(0).is_extension()) return false;
        const std::string& given = option.name(0).name_part();
        for (const auto& [owner, name, number] : kNewer) {
            if (owner != type.name() || name != given || type.FindFieldByName(given) != nullptr) continue;
            const bool is_set = option.identifier_value() == "true";
            if (number != 0 && (is_set || option.identifier_value() == "false")) {
                options.GetReflection()->MutableUnknownFields(&options)->AddVarint(number, is_set);
            } else {
                texts.push_back(option_text(place, option));
            }
            return true;
        }
        return false;
    });
    return texts;
}

std::string meaning_of(const gpb::FileDescriptor& file, gpb::MessageFactory& factory, bool normalized) {
    // The copy has full type names, and one spelling of each default.
    gpb::FileDescriptorProto form;
    file.CopyTo(&form);
    visit_parts(form, "", [&](const std::string&, gpb::Message& part) {
        settle_options(part, *file.pool(), factory);
        if (auto* const field = dynamic_cast<FieldProto*>(&part)) {
            if (field->json_name() == camel_case(field->name(), false)) field->clear_json_name();
        } else if (auto* const message = dynamic_cast<MessageProto*>(&part)) {
            settle_message(*message, normalized);
        } else if (auto* const symbols = dynamic_cast<gpb::EnumDescriptorProto*>(&part); symbols && normalized) {
            // The first symbol is the default.
            sort_by(*symbols->mutable_value(), [](const auto& symbol) { return symbol.number(); }, 1);
            sort_reserved(*symbols);
        }
    });
    settle_imports(form, normalized);
    sort_extensions(*form.mutable_extension());
    return form.SerializePartialAsString();
}

const gpb::Descriptor* message_behind_a_map(const gpb::FileDescriptor& file) {
    for (int i = 0; i < file.message_type_count(); ++i) {
        if (const gpb::Descriptor* const found = first_behind_a_map(*file.message_type(i))) return found;
    }
    return nullptr;
}

std::string text_of(const gpb::FileDescriptor& file) {
    // The library prints all maps behind the nested messages.
    if (message_behind_a_map(file) == nullptr) return file.DebugString();
    // It never prints an entry, so each becomes a plain message with a mark, which then makes way for the option.
    gpb::FileDescriptorProto form;
    file.CopyTo(&form);
    visit_messages(form, [](const std::string&, MessageProto& message) {
        if (!message.options().map_entry()) return;
        message.clear_options();
        message.clear_reserved_name();
        message.add_reserved_name("(map entry)");
    });
    gpb::DescriptorPool pool{file.pool()};
    const gpb::FileDescriptor* const marked = pool.BuildFile(form);
    if (marked == nullptr) return file.DebugString();
    const std::string printed = marked->DebugString();
    constexpr std::string_view kMark = "reserved \"(map entry)\";\n";
    std::string text;
    std::size_t copied = 0;
    for (std::size_t at = 0; (at = printed.find(kMark, copied)) != printed.npos; copied = at + kMark.size()) {
        text.append(printed, copied, at - copied) += "option map_entry = true;\n";
    }
    return text.append(printed, copied);
}

}  // namespace millrace::schema::protobuf
