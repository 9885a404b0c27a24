// SPDX-License-Identifier: Apache-2.0
#include "common/schema/protobuf_kinds.h"

#include <algorithm>

#include "common/schema/protobuf_values.h"

namespace millrace::schema::protobuf {

EventKinds::EventKinds(const google::protobuf::FileDescriptor& file) {
    if (file.message_type_count() == 0) return;
    first_ = file.message_type(0);
    for (int i = 0; i < first_->field_count(); ++i) {
        const auto& field = *first_->field(i);
        names_of_first_.insert({field.name(), field.camelcase_name(), field.json_name()});
    }
    for (int i = 0; i < file.message_type_count(); ++i) add(*file.message_type(i));
}

void EventKinds::add(const google::protobuf::Descriptor& type) {
    if (type.options().map_entry()) return;
    for (int i = 0; i < type.nested_type_count(); ++i) add(*type.nested_type(i));
    if (&type == first_) return;
    Names names;
    for (int i = 0; i < type.field_count(); ++i) names.insert(type.field(i)->name());
    if (fits_the_first(names)) {
        unclear_.insert(&type);
    } else if (const auto [other, is_new] = by_fields_.emplace(std::move(names), &type); !is_new) {
        unclear_.insert({&type, other->second});
    }
}

bool EventKinds::fits_the_first(const Names& names) const {
    return std::ranges::all_of(names, [this](std::string_view name) { return names_of_first_.contains(name); });
}

const google::protobuf::Descriptor* EventKinds::kind_of(const Json& value) const {
    const auto is_known = [this](const Json& member) { return names_of_first_.contains(member.key); };
    if (by_fields_.empty() || std::ranges::all_of(value.items, is_known)) return first_;
    Names names;
    for (const Json& member : value.items) {
        // Extensions and unknown fields do not count.
        if (!member.key.starts_with('[') && member.key != kUnknownMember) names.insert(member.key);
    }
    const auto found = by_fields_.find(names);
    return found == by_fields_.end() || needs_name(*found->second) ? first_ : found->second;
}

}  // namespace millrace::schema::protobuf
