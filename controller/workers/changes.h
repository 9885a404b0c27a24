// SPDX-License-Identifier: Apache-2.0
//
// The calls that read or change the record of a group's workers without knowing the workers. Each function makes one
// attempt, and fails with kVersionMismatch if it loses a race.
// Thread rule: one executor. Lifetime: the context outlives every call.
#pragma once

#include "controller/workers/deal.h"

namespace millrace::controller::workers {

using Request = records::WorkersRequest;
using Reply = records::WorkersReply;

Task<Result<Reply>> describe_workers(Context& context, Request request);
// Creates the record, or gives it the worker's table if that may change.
Task<Result<Reply>> start_workers(Context& context, Request request);
Task<Result<Reply>> reset_workers(Context& context, Request request);
Task<Result<Reply>> skip_events(Context& context, Request request);
// Stores the position as the request's checkpoint. Without one, it only returns the record.
Task<Result<Reply>> note_checkpoint(Context& context, Request request, std::optional<proto::PlacesByStream> position);

// Removes the record and its bookmarks, unless they belong to a later group than the one that `created` identifies.
Task<Result<void>> remove_workers(Context& context, stream::ReaderGroupName group, metadata::ChangeId created);

}  // namespace millrace::controller::workers
