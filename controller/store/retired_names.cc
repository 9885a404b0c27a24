// SPDX-License-Identifier: Apache-2.0
#include "controller/store/retired_names.h"

#include <algorithm>

#include "common/base/error_reasons.h"
#include "common/runtime/mutant.h"
#include "controller/store/paths.h"
#include "controller/store/values.h"

namespace millrace::controller::store {

Result<RetiredNames> RetiredNames::parse(const std::string& path, const std::string& value) {
    RetiredNames names;
    MR_TRY(names.record_, parsed<records::RetiredNamesRecord>(path, value));
    if (names.record_.names_size() != names.record_.next_numbers_size() ||
        names.record_.others_next_number() > kSharedNumberMax) {
        return Error{ErrorCode::kCorrupt, kRecordAt + path + " does not describe retired names"};
    }
    return names;
}

std::string RetiredNames::encode() const { return stored(record_); }

std::optional<std::uint32_t> RetiredNames::own_next_number(const StreamName& name) const {
    const auto& names = record_.names();
    const auto found = std::find(names.begin(), names.end(), retired_hash(name));
    if (found == names.end()) return std::nullopt;
    const std::uint32_t number = record_.next_numbers(static_cast<int>(found - names.begin()));
    return number <= kOwnNumberMax ? std::optional{number} : std::nullopt;
}

std::uint32_t RetiredNames::first_number(const StreamName& name, std::uint32_t noted) const {
    return std::max(own_next_number(name).value_or(record_.others_next_number()), noted <= kOwnNumberMax ? noted : 0);
}

void RetiredNames::retire(const StreamName& name, std::uint32_t next_number) {
    const std::uint64_t hash = retired_hash(name);
    next_number = std::max(next_number, own_next_number(name).value_or(0));
    records::RetiredNamesRecord before = std::exchange(record_, {});
    std::uint32_t others = before.others_next_number();
    // The oldest names leave first.
    int leaving = before.names_size() + 1 - kListedMax -
                  static_cast<int>(std::count(before.names().begin(), before.names().end(), hash));
    for (int i = 0; i < before.names_size(); ++i) {
        const std::uint32_t number = before.next_numbers(i);
        if (before.names(i) == hash) continue;
        if (leaving-- <= 0) {
            record_.add_names(before.names(i));
            record_.add_next_numbers(number);
        } else if (number <= kSharedNumberMax && !MR_MUTANT("controller.forget_retired_numbers")) {
            others = std::max(others, number);
        }
    }
    record_.add_names(hash);
    record_.add_next_numbers(next_number);
    record_.set_others_next_number(others);
}

}  // namespace millrace::controller::store
