// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/stream_policy.h"

#include <CLI/CLI.hpp>
#include <array>
#include <chrono>
#include <utility>

#include "cli/command.h"
#include "common/base/text.h"
#include "common/config/units.h"

namespace millrace::cli {
namespace {

using Scaling = ScalingPolicy::By;
using Retention = RetentionPolicy::By;

Result<std::int64_t> parse_age_ms(std::string_view text) {
    for (const auto& [unit, ms] : server::kAgeUnits) {
        if (!text.ends_with(unit)) continue;
        const auto count = parse_number<std::int64_t>(text.substr(0, text.size() - unit.size()));
        if (count && *count > 0 && *count <= INT64_MAX / ms) return *count * ms;
    }
    MR_TRY(const config::Duration time, config::parse_duration(text, config::TimeUnit::kSeconds));
    return std::chrono::duration_cast<std::chrono::milliseconds>(time).count();
}

// Parses a duration ("7d") or a size ("10GiB"), depending on the policy's type.
Result<std::int64_t> parse_kept(std::string_view option, const std::string& text, Retention type) {
    const auto wrong = [&](const Error& error) {
        return Error{ErrorCode::kInvalidArgument, std::string{option} + " " + text + ": " + error.detail()};
    };
    if (type == Retention::kMilliseconds) {
        const Result<std::int64_t> ms = parse_age_ms(text);
        if (!ms) return wrong(ms.error());
        return *ms;
    }
    const auto size = config::parse_byte_size(text);
    if (!size) return wrong(size.error());
    if (size->bytes > INT64_MAX) return wrong({ErrorCode::kInvalidArgument, "too large"});
    return static_cast<std::int64_t>(size->bytes);
}

// CLI::Range would say that "1.5" or "10k" is out of range.
CLI::Validator positive_count() {
    const CLI::Range range{1, INT32_MAX};
    const auto check = [range](const std::string& text) {
        return range(text).empty() ? "" : "'" + text + "' is not a whole number from 1 to 2147483647";
    };
    return {check, range.get_description()};
}

Error wrong_policy(std::string detail) { return {ErrorCode::kInvalidArgument, std::move(detail)}; }

struct TargetRate {
    std::int32_t amount = 0;
    std::optional<Scaling> unit;
};

// "1000", "1000events/s" or "5MiB/s". The "/s" is optional.
Result<TargetRate> parse_target_rate(const std::string& given) {
    std::string_view text = given;
    if (text.ends_with("/s")) text.remove_suffix(2);
    std::optional<Scaling> unit;
    if (text.ends_with("events")) {
        text.remove_suffix(text.ends_with(" events") ? 7 : 6);
        unit = Scaling::kEvents;
    }
    std::optional<std::uint64_t> amount = parse_number<std::uint64_t>(text);
    if (const auto size = config::parse_byte_size(text); size && !amount && !unit) {
        amount = size->bytes / 1024;
        unit = Scaling::kKibibytes;
    }
    if (amount && *amount >= 1 && *amount <= INT32_MAX) return TargetRate{static_cast<std::int32_t>(*amount), unit};
    return wrong_policy("--target-rate '" + given +
                        "': it should be a whole number from 1 to 2147483647 of events or KiB, such as 1000events/s or "
                        "5MiB/s");
}

Result<ScalingPolicy> apply_scaling(const PolicyWords& words, ScalingPolicy policy) {
    TargetRate rate;
    if (words.target_rate) {
        MR_TRY(rate, parse_target_rate(*words.target_rate));
    }
    const Scaling type = !words.scaling              ? rate.unit.value_or(policy.by)
                         : *words.scaling == "fixed" ? Scaling::kHand
                         : *words.scaling == "kib"   ? Scaling::kKibibytes
                                                     : Scaling::kEvents;
    if (rate.unit && *rate.unit != type) {
        return wrong_policy("--target-rate " + *words.target_rate + " does not go with --scaling " + *words.scaling);
    }
    // Reset the target rate when its unit changes.
    if (type != policy.by) policy = {.by = type, .target_rate = 0, .split_max = type == Scaling::kHand ? 0 : 2};
    if (type == Scaling::kHand && words.target_rate && !words.scaling) {
        const std::string amount = std::to_string(rate.amount);
        return wrong_policy("--target-rate " + *words.target_rate + " has no unit; write " + amount + "events/s or " +
                            amount + "KiB/s, or add --scaling");
    }
    if (type == Scaling::kHand && (words.target_rate || words.scale_factor)) {
        return wrong_policy("--target-rate and --scale-factor need --scaling kib or --scaling events");
    }
    if (words.target_rate) policy.target_rate = rate.amount;
    if (words.scale_factor) policy.split_max = *words.scale_factor;
    if (type != Scaling::kHand && policy.target_rate == 0) {
        return wrong_policy("--scaling " + words.scaling.value_or("") + " needs --target-rate");
    }
    return policy;
}

// Nothing for a bare number, which could be either, and for what is no amount.
std::optional<Retention> type_of_amount(const std::string& text) {
    if (text.empty() || (text.back() >= '0' && text.back() <= '9')) return std::nullopt;
    if (config::parse_byte_size(text)) return Retention::kBytes;
    if (parse_age_ms(text)) return Retention::kMilliseconds;
    return std::nullopt;
}

Result<Retention> choose_retention(const PolicyWords& words, Retention current) {
    if (words.retention) {
        if (*words.retention == "none") return Retention::kNothing;
        if (*words.retention == "time") return Retention::kMilliseconds;
        if (*words.retention == "size") return Retention::kBytes;
        if (const auto type = type_of_amount(*words.retention)) return *type;
        return wrong_policy("--retention '" + *words.retention +
                            "': it should be an age such as 7d, a size such as 10GiB, or none, time or size");
    }
    // A bound alone never changes the type, because that would discard the other bound.
    if (current != Retention::kNothing || (!words.keep_at_least && !words.keep_at_most)) return current;
    for (const auto& bound : {words.keep_at_least, words.keep_at_most}) {
        if (const auto type = type_of_amount(bound.value_or(""))) return *type;
    }
    return wrong_policy(
        "--keep-at-least and --keep-at-most need a unit, as in 7d or 10GiB, or --retention time or size");
}

Result<RetentionPolicy> apply_retention(const PolicyWords& words, RetentionPolicy policy) {
    if (words.keep_at_most == "none") return wrong_policy("--keep-at-most 0 removes that limit");
    MR_TRY(const Retention type, choose_retention(words, policy.by));
    const bool is_new = type != policy.by;
    if (is_new) policy = {.by = type, .least = 0, .most = 0};
    const auto set_bound = [&](const std::string& option, const std::optional<std::string>& text,
                               std::int64_t& bound) -> Result<void> {
        if (!text) return ok();
        if (type == Retention::kNothing) return wrong_policy(option + " does not go with --retention none");
        if (!is_new && !words.retention && type_of_amount(*text).value_or(type) != type) {
            return wrong_policy(
                option + " " + *text + ": the stream's retention is by " +
                (type == Retention::kBytes ? "size; add --retention time" : "time; add --retention size") +
                " to replace it");
        }
        MR_TRY(bound, parse_kept(option, *text, type));
        return ok();
    };
    const bool names_amount = words.retention && type_of_amount(*words.retention);
    if (names_amount && words.keep_at_least) {
        return wrong_policy("--retention " + *words.retention +
                            " already says how much to keep at least; leave out --keep-at-least");
    }
    if (names_amount) MR_TRY_VOID(set_bound("--retention", words.retention, policy.least));
    MR_TRY_VOID(set_bound("--keep-at-least", words.keep_at_least, policy.least));
    MR_TRY_VOID(set_bound("--keep-at-most", words.keep_at_most, policy.most));
    if ((words.retention || is_new) && type != Retention::kNothing && policy.least == 0 && policy.most == 0) {
        return wrong_policy(words.retention && !names_amount
                                ? "--retention " + *words.retention + " needs --keep-at-least or --keep-at-most"
                                : "a retention needs an amount above 0; --retention none keeps everything");
    }
    if (policy.most != 0 && policy.most < policy.least) {
        return wrong_policy(
            "--keep-at-most is less than --keep-at-least: " + spell_kept(policy.most, type) + " and " +
            spell_kept(policy.least, type) +
            (words.keep_at_least || names_amount ? "" : ", which is set already. Lower it too, with --retention"));
    }
    return policy;
}

}  // namespace

bool PolicyWords::empty() const {
    return !min_segments && !scaling && !target_rate && !scale_factor && !retention && !keep_at_least &&
           !keep_at_most && !writer_timeout;
}

void add_policy_options(CLI::App& command, PolicyWords& words) {
    command
        .add_option("--scaling", words.scaling,
                    "Scale manually (fixed), or automatically by the KiB/s or events/s of each segment")
        ->check(CLI::IsMember({"fixed", "kib", "events"}).description(""))
        ->type_name("fixed|kib|events");
    add_text_option(command, "--target-rate", words.target_rate,
                    "Scale automatically: the load above which a segment splits, such as 1000events/s or 5MiB/s. A "
                    "bare number has the unit of --scaling")
        ->type_name("RATE");
    command
        .add_option("--scale-factor", words.scale_factor,
                    "With a target rate: the most parts per split on a server that runs with "
                    "--scaling slow; by default, a segment splits into as many parts as its load needs")
        ->check(positive_count())
        ->type_name("N");
    add_text_option(
        command, "--retention", words.retention,
        "Truncate the stream automatically, by age or by size. An amount such as 7d or 10GiB is the minimum to keep")
        ->type_name("AMOUNT|none|time|size");
    command
        .add_option("--keep-at-least", words.keep_at_least,
                    "The minimum to keep, such as 7d or 10GiB; the server permanently deletes the rest. A bare "
                    "number means seconds or bytes")
        ->type_name("AMOUNT");
    command
        .add_option("--keep-at-most", words.keep_at_most,
                    "The maximum to keep. Without --keep-at-least, the server keeps this much; 0 "
                    "means no limit")
        ->type_name("AMOUNT");
    command
        .add_option("--writer-timeout", words.writer_timeout,
                    "How long watermarks wait for a writer that has stopped noting its time; 0 means three watermark "
                    "periods, which is the default")
        ->type_name("SECONDS");
}

Result<StreamConfig> apply(const PolicyWords& words, StreamConfig config) {
    if (words.min_segments) config.min_segments = *words.min_segments;
    if (words.writer_timeout) {
        MR_TRY(const std::int64_t ms, parse_kept("--writer-timeout", *words.writer_timeout, Retention::kMilliseconds));
        config.writer_timeout.emplace(ms);
    }
    MR_TRY(config.scaling, apply_scaling(words, config.scaling));
    MR_TRY(config.retention, apply_retention(words, config.retention));
    return config;
}

RetentionPolicy policy_to_change(const PolicyWords& words, const RetentionPolicy& shown) {
    const std::optional<Retention> type = type_of_amount(words.keep_at_most.value_or(""));
    if (words.retention || words.keep_at_least || type.value_or(shown.by) == shown.by) return shown;
    return {.by = *type, .least = 0, .most = 0};
}

TopicSettingChanges limit_changes(const PolicyWords& words, const RetentionPolicy& applied) {
    const bool by_time = applied.by == Retention::kMilliseconds;
    const char* const least = by_time ? kAgeSetting : kWholeSizeSetting;
    const char* const most = by_time ? kMaxAgeSetting : kMaxSizeSetting;
    TopicSettingChanges changes;
    if (words.retention) {
        for (const char* const limit : kLimitSettings) changes[limit];
        // What the words leave of the policy stays as it is.
        if (applied.most > 0) changes.erase(most);
        if (applied.least > 0 && !words.keep_at_least && !type_of_amount(*words.retention)) {
            changes.erase(least);
            if (!by_time) changes.erase(kPartitionSizeSetting);
        }
    }
    const auto set = [&changes](const char* limit, std::int64_t amount) {
        changes[limit] = amount > 0 ? std::optional{std::to_string(amount)} : std::nullopt;
    };
    if (words.keep_at_least && !by_time) changes[kPartitionSizeSetting];
    if (words.keep_at_least || type_of_amount(words.retention.value_or(""))) set(least, applied.least);
    if (words.keep_at_most == "0") changes[by_time ? kMaxSizeSetting : kMaxAgeSetting];
    if (words.keep_at_most) set(most, applied.most);
    return changes;
}

std::vector<std::string> doubtful_amounts(const PolicyWords& words, const RetentionPolicy& applied) {
    std::vector<std::string> doubts;
    const auto check = [&](const std::string& option, const std::optional<std::string>& text) {
        if (!text || !parse_kept(option, *text, applied.by) || *text == "0") return;
        const std::string means = "warning: " + option + " " + *text + " means ";
        if (!type_of_amount(*text)) {
            doubts.push_back(means + *text +
                             (applied.by == Retention::kBytes ? " bytes; add a unit, as in 10GiB"
                                                              : " seconds; add a unit, as in 7d"));
        } else if (text->ends_with('m')) {
            doubts.push_back(means + "minutes, not months or megabytes");
        }
    };
    check("--retention", words.retention);
    check("--keep-at-least", words.keep_at_least);
    check("--keep-at-most", words.keep_at_most);
    return doubts;
}

std::string spelled(const ScalingPolicy& policy) {
    if (policy.by == Scaling::kHand) return "scaled by hand";
    return "to be split at " + std::to_string(policy.target_rate) +
           (policy.by == Scaling::kEvents ? " events/s" : " KiB/s") + " (scale factor " +
           std::to_string(policy.split_max) + ")";
}

std::string spelled(const RetentionPolicy& policy, bool in_days) {
    if (policy.by == Retention::kNothing) return "no retention";
    return "to keep at least " + spell_kept(policy.least, policy.by, in_days) +
           (policy.most == 0 ? "" : " and at most " + spell_kept(policy.most, policy.by, in_days));
}

}  // namespace millrace::cli
