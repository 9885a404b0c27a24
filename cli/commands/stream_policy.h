// SPDX-License-Identifier: Apache-2.0
//
// Parses and formats a stream's configuration for the command line. Pure, except for add_policy_options().
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/model/topic_limits.h"
#include "millrace/stream_manager.h"
#include "server/frontend/words.h"

namespace CLI {
class App;
}

namespace millrace::cli {

// The options that the user gave. Unset ones leave the configuration unchanged.
struct PolicyWords {
    std::optional<std::int32_t> min_segments;
    std::optional<std::string> scaling;
    std::optional<std::string> target_rate;
    std::optional<std::int32_t> scale_factor;
    std::optional<std::string> retention;
    std::optional<std::string> keep_at_least;
    std::optional<std::string> keep_at_most;
    std::optional<std::string> writer_timeout{};

    bool empty() const;
};

// Adds the options for scaling, retention and watermarks. `words` outlives the parse.
void add_policy_options(CLI::App& command, PolicyWords& words);

// Applies the options to `config`. kInvalidArgument: an amount is malformed or does not suit the policy.
Result<StreamConfig> apply(const PolicyWords& words, StreamConfig config);

// A topic's policy shows only one unit, but its "at most" may have the other. Returns the policy for apply() to change.
RetentionPolicy policy_to_change(const PolicyWords& words, const RetentionPolicy& shown);
// The limits that the words set or lift in a topic. `applied` is what apply() has made of them.
TopicSettingChanges limit_changes(const PolicyWords& words, const RetentionPolicy& applied);
// Says how apply() read each amount of a retention that people may mean otherwise, such as "7" or "6m".
std::vector<std::string> doubtful_amounts(const PolicyWords& words, const RetentionPolicy& applied);

using server::spell_kept;
// "scaled by hand", "to be split at 1000 events/s (scale factor 2)"
std::string spelled(const ScalingPolicy& policy);
// "no retention", "to keep at least 168h and at most 720h". With `in_days`, whole days read "7d".
std::string spelled(const RetentionPolicy& policy, bool in_days = false);
using server::spelled;

}  // namespace millrace::cli
