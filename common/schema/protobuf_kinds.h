// SPDX-License-Identifier: Apache-2.0
//
// Each message of a file can be the type of an event. This tells them apart in plain JSON, which has all fields of its
// message: by the names of the fields, and by the member "@type" where those are not enough. Constant; any thread.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>

#include <google/protobuf/descriptor.h>

#include "common/schema/json.h"

namespace millrace::schema::protobuf {

class EventKinds {
public:
    explicit EventKinds(const google::protobuf::FileDescriptor& file);

    // Whether the JSON of this message would otherwise mean another one.
    bool needs_name(const google::protobuf::Descriptor& type) const { return unclear_.contains(&type); }
    // Returns the first message if it has all the members, or else the only one with exactly these fields, or else the
    // first one all the same. Returns null for a file without messages.
    const google::protobuf::Descriptor* kind_of(const Json& value) const;

private:
    using Names = std::set<std::string_view>;

    void add(const google::protobuf::Descriptor& type);
    bool fits_the_first(const Names& names) const;

    const google::protobuf::Descriptor* first_ = nullptr;
    Names names_of_first_;  // in every spelling
    std::map<Names, const google::protobuf::Descriptor*> by_fields_;
    std::set<const google::protobuf::Descriptor*> unclear_;
};

}  // namespace millrace::schema::protobuf
