// SPDX-License-Identifier: Apache-2.0
//
// Lists what the copy of a topic has and lacks. Thread rule: the target's executor. The arguments outlive the call.
#pragma once

#include "cli/mirror/kafka/ages.h"

namespace millrace::mirror {

// REQUIRES: the source's bounds are fresh. In a dry run, the copy may be behind or missing.
Task<Result<void>> account_for_topic(const Context& context, const TopicCopy& topic, const OffsetsAt& ask,
                                     std::int64_t now_ms, Account& account);

}  // namespace millrace::mirror
