// SPDX-License-Identifier: Apache-2.0
//
// Converts between the forms in which people, protoc and the serializers of each language give one .proto file.
// An event names its message by position, and the hidden entry message of each map takes a position too
// (docs/formats/schemas.md). Pure; any thread.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/message.h>

namespace millrace::schema::protobuf {

namespace gpb = google::protobuf;

// Java's serializers print a map as a repeated field and its entry message. This turns each such pair into a map.
void adopt_map_entries(gpb::FileDescriptorProto& file);

// Returns the name as the file spells it, such as "(a.b).c".
std::string option_name(const gpb::UninterpretedOption& option);
// Removes each option for which `unwanted` returns true. `place` names the element that has the list of `options`.
using OptionFilter =
    std::function<bool(const std::string& place, gpb::Message& options, gpb::UninterpretedOption& option)>;
bool remove_options(gpb::FileDescriptorProto& file, const OptionFilter& unwanted);
// Handles the built-in options that are newer than our library. Returns those that it can only keep as text.
std::vector<std::string> adopt_newer_options(gpb::FileDescriptorProto& file);
std::string option_text(const std::string& place, const gpb::UninterpretedOption& option);

// Returns bytes that are equal for all forms of a file. See Schema::meaning().
std::string meaning_of(const gpb::FileDescriptor& file, gpb::MessageFactory& factory, bool normalized);

// Returns a nested message whose position depends on whether a reader counts the entries of maps, or null.
const gpb::Descriptor* message_behind_a_map(const gpb::FileDescriptor& file);
// Returns a text in which each message keeps its position.
std::string text_of(const gpb::FileDescriptor& file);

}  // namespace millrace::schema::protobuf
