// SPDX-License-Identifier: Apache-2.0
#include "common/base/error_reasons.h"

#include <algorithm>
#include <array>

namespace millrace {

namespace {

// Indexed by Missing::Kind.
constexpr std::array<std::string_view, 4> kMissingKinds{"scope ", "stream ", "table ", "reader group "};
constexpr std::string_view kDoesNotExist = " does not exist";

}  // namespace

bool names_newer_format(std::string_view text) {
    constexpr std::array kPhrases{kNewerVersionWrote, kProgramReads, kVersionReadsUpTo, kVersionKnows, kThisOneKnows};
    return std::ranges::any_of(kPhrases, [text](const char* phrase) { return text.find(phrase) != text.npos; });
}

Error does_not_exist(Missing::Kind kind, std::string_view name) {
    std::string detail{kMissingKinds.at(static_cast<std::size_t>(kind))};
    return {ErrorCode::kNotFound, detail.append(name).append(kDoesNotExist)};
}

std::optional<Missing> missing_in(const Error& error) {
    std::string_view text = error.detail();
    if (!error.is(ErrorCode::kNotFound) || !text.ends_with(kDoesNotExist)) return std::nullopt;
    text.remove_suffix(kDoesNotExist.size());
    for (std::size_t kind = 0; kind < kMissingKinds.size(); ++kind) {
        if (!text.starts_with(kMissingKinds[kind])) continue;
        std::string name{text.substr(kMissingKinds[kind].size())};
        std::erase(name, '\'');
        if (name.empty() || name.find(' ') != name.npos) break;
        return Missing{static_cast<Missing::Kind>(kind), std::move(name)};
    }
    return std::nullopt;
}

}  // namespace millrace
