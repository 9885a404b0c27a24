// SPDX-License-Identifier: Apache-2.0
//
// Looks up the topics that a step of a group's member asks for. Thread rule: any loop.
#pragma once

#include "server/groups/group_admin.h"

namespace millrace::kafka::group_service {

// Fills in the answer, with only the topics that the caller may read. Errors: kInvalidArgument for a bad pattern; all
// others are transient.
Task<Result<void>> look_up_topics(Shared& shared, GroupAdmin& admin, const Caller& caller, groups::StepInputs& inputs);

}  // namespace millrace::kafka::group_service
