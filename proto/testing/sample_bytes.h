// SPDX-License-Identifier: Apache-2.0
//
// Builds sample messages in two independent ways: with a protobuf encoder driven only by a documentation page's tables,
// and with the generated code, by field name. If the two disagree, the page or the code is wrong. Any thread.
#pragma once

#include <google/protobuf/message.h>

#include <memory>
#include <string>

#include "proto/testing/page_tables.h"

namespace millrace::proto::testing {

// Selects one of several samples. The fields of a oneof take turns across the samples.
using Turn = int;

// Encodes the message with every field set, using the page's layout. `mistake` reports anything that the page lacks.
std::string bytes_by_page(const Page& page, const std::string& message, Turn turn, std::string& mistake);

// Builds the same message with the generated code.
std::unique_ptr<google::protobuf::Message> message_by_name(const google::protobuf::Descriptor& type, Turn turn);

// The number of samples needed to cover every field.
int turns_of(const google::protobuf::Descriptor& type);

}  // namespace millrace::proto::testing
