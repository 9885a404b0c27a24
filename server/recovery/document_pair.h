// SPDX-License-Identifier: Apache-2.0
//
// A document of a backup that is stored twice, as NAME and NAME-copy, so that one damaged file loses nothing.
// Thread rule: one executor. Lifetime: all arguments that are references or pointers outlive the call.
#pragma once

#include <functional>

#include "segmentstore/storage/long_term_storage.h"

namespace millrace::recovery {

inline constexpr std::string_view kSecondCopy = "-copy";

// Makes a read look at both copies. A missing second one is no damage, because a kill or an older release leaves none.
struct PairCheck {
    bool repairs = false;
    std::vector<std::string> damaged{};  // the names of bad copies beside an intact one
};

Task<Result<void>> create_pair(storage::LongTermStorage& backups, std::string name, Bytes contents);
Task<Result<void>> remove_pair(storage::LongTermStorage& backups, std::string name);
// Returns a copy that `check` accepts. kNotFound and kCorrupt mean that both are lost.
Task<Result<Bytes>> read_pair(storage::LongTermStorage& backups, std::string name,
                              std::function<Result<void>(const Bytes&)> check, PairCheck* both = nullptr);

}  // namespace millrace::recovery
