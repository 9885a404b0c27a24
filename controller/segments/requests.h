// SPDX-License-Identifier: Apache-2.0
//
// Wraps individual segment store requests in functions that call Segments::ask(). They return the same errors as
// Segments.
// Thread rule: one executor. Lifetime: `store` outlives the calls.
#pragma once

#include <cstdint>
#include <string>

#include "controller/segments/segments.h"

namespace millrace::controller::segments {

// The error for a reply that does not mean success. `what` names the request.
Error refusal(const std::string& what, const wire::Message& reply);

Task<Result<wire::StreamSegmentInfo>> info(Segments& store, std::string segment, Deadline deadline);
Task<Result<void>> set_policy(Segments& store, std::string segment, CreateOptions policy, Deadline deadline);

// Returns wire::kNoAttributeValue if the attribute was never set.
Task<Result<std::int64_t>> attribute(Segments& store, std::string segment, AttributeId id, Deadline deadline);
// Changes nothing unless the attribute has the value `expected`.
Task<Result<void>> set_attribute(Segments& store, std::string segment, AttributeId id, std::int64_t expected,
                                 std::int64_t value, Deadline deadline);

// Reads between 1 and `limit` bytes. REQUIRES: the segment is longer than `offset`.
Task<Result<Bytes>> read(Segments& store, std::string segment, std::int64_t offset, std::int64_t limit,
                         Deadline deadline);
// Appends an event if the segment has exactly this length; otherwise returns false.
Task<Result<bool>> append_if(Segments& store, std::string segment, std::int64_t length, Bytes payload,
                             Deadline deadline);

}  // namespace millrace::controller::segments
