// SPDX-License-Identifier: Apache-2.0
//
// Runs the steps of a group's members, and looks up the topics that those steps ask for.
// Thread rule: the session's loop.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "server/kafka/coordinators.h"

namespace millrace::kafka::port {

using SurveyedStep = std::function<void(groups::Group&, groups::Survey&, const groups::Context&, groups::Ticket)>;

// Like run_on_group(), but repeats the step until it has all that it needs. `use` describes the first attempt, so a
// heartbeat that changes nothing waits neither for room in the log nor for its scope's rate.
Task<Failure> run_as_member(Exchange& exchange, std::string id, GroupUse use, SurveyedStep step,
                            std::optional<groups::Reply>* reply = nullptr);

groups::Origin origin_of(const Exchange& exchange);

}  // namespace millrace::kafka::port
