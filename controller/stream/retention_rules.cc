// SPDX-License-Identifier: Apache-2.0
#include "controller/stream/retention_rules.h"

#include <algorithm>

#include "common/base/check.h"

namespace millrace::controller::stream {

namespace {

// The target number of cuts within the retained range. A stream keeps at most 1/64 more than required, plus one
// period's data.
constexpr std::int64_t kCutsWithin = 64;

// The index of the oldest cut that retains no more than the maximum, or cuts.size() if none does. A result of 0 does
// not justify a truncation, because the amount of data before the oldest cut is unknown.
std::size_t first_that_fits(const RetentionPolicy& policy, const std::vector<CutMark>& cuts, const CutMark& end) {
    std::size_t fits = 0;
    while (fits < cuts.size() && left_by(policy, cuts[fits], end) > policy.most) ++fits;
    return fits;
}

}  // namespace

std::int64_t left_by(const RetentionPolicy& policy, const CutMark& cut, const CutMark& end) {
    const std::int64_t left =
        policy.by == RetentionPolicy::By::kTime ? end.time_ms - cut.time_ms : end.bytes - cut.bytes;
    return std::max<std::int64_t>(left, 0);
}

std::optional<std::size_t> choose_cut(const RetentionPolicy& policy, const std::vector<CutMark>& cuts,
                                      const CutMark& end) {
    if (policy.least > 0) {
        for (std::size_t i = cuts.size(); i-- > 0;) {
            if (left_by(policy, cuts[i], end) >= policy.least) return i;
        }
        return std::nullopt;
    }
    const std::size_t fits = first_that_fits(policy, cuts, end);
    return fits == 0 || fits == cuts.size() ? std::nullopt : std::optional{fits};
}

std::optional<std::size_t> choose_cut_for_readers(const RetentionPolicy& policy, const std::vector<CutMark>& cuts,
                                                  const CutMark& end, std::size_t read) {
    const std::optional<std::size_t> wanted = choose_cut(policy, cuts, end);
    if (!wanted || *wanted < read) return wanted;
    const std::size_t fits = policy.most > 0 ? first_that_fits(policy, cuts, end) : 0;
    if (fits > 0) return std::max(std::min(fits, *wanted), read > 0 ? read - 1 : 0);
    return read > 0 ? std::optional{read - 1} : std::nullopt;
}

bool worth_a_cut(const RetentionPolicy& policy, const std::optional<CutMark>& newest, const CutMark& end) {
    if (!newest) return true;
    // A cut from the future would otherwise block new cuts until the clock catches up.
    if (policy.by == RetentionPolicy::By::kTime && newest->time_ms > end.time_ms) return true;
    const std::int64_t stays = policy.least > 0 ? policy.least : policy.most;
    return left_by(policy, *newest, end) >= stays / kCutsWithin;
}

std::size_t least_missed(const RetentionPolicy& policy, const std::vector<CutMark>& cuts) {
    MR_CHECK(cuts.size() >= 3);
    std::size_t found = 1;
    for (std::size_t i = 2; i + 1 < cuts.size(); ++i) {
        const auto apart = [&](std::size_t at) { return left_by(policy, cuts[at - 1], cuts[at + 1]); };
        if (apart(i) < apart(found)) found = i;
    }
    return found;
}

}  // namespace millrace::controller::stream
