// SPDX-License-Identifier: Apache-2.0
//
// The parsers behind Schema::parse(), which has checked the sizes.
#pragma once

#include "common/schema/schema.h"

namespace millrace::schema {

Result<std::shared_ptr<const Schema>> parse_avro(const Source& source);
Result<std::shared_ptr<const Schema>> parse_protobuf(const Source& source);
Result<std::shared_ptr<const Schema>> parse_json_schema(const Source& source);

}  // namespace millrace::schema
