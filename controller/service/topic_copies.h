// SPDX-License-Identifier: Apache-2.0
//
// The parts of the calls about copies that concern only topics: skipped offsets, and the age of copied records
// (docs/formats/copies.md#topics). Thread rule: the controller's executor. Lifetime: the arguments outlive each call.
#pragma once

#include "controller/segments/segments.h"
#include "proto/records/controller.pb.h"
#include "proto/records/copy_calls.pb.h"

namespace millrace::controller::service {

// Applies a NOTE. Returns false if the record had all of it. Errors: kInvalidArgument.
Result<bool> note_in_copy(const records::CopyRequest& request, records::StreamRecord& record);
void describe_notes(const records::CopyRecord& noted, records::Copy& reply);

// Hands the noted ages to the topic's retention, for the records that the copy has now.
Task<Result<void>> settle_copied_ages(segments::Segments& stores, StreamName name, records::StreamRecord& record,
                                      Deadline deadline);
// Answers the request's `limits`.
Task<Result<std::vector<std::int64_t>>> find_reaches(segments::Segments& stores, StreamName name,
                                                     const records::StreamRecord& record,
                                                     const records::CopyRequest& request, Deadline deadline);

}  // namespace millrace::controller::service
