// SPDX-License-Identifier: Apache-2.0
//
// Tells restores of one moment from recoveries (docs/formats/positions.md#timelines). Pure; any thread.
#pragma once

#include "common/base/feature_level.h"
#include "common/runtime/mutant.h"
#include "proto/records/histories.pb.h"

namespace millrace::proto {

inline constexpr Feature kMoments{7};

// The last history that has ended without one moment, or null.
inline const records::EndedHistory* last_recovered(const records::Histories& histories) {
    for (auto one = histories.ended().rbegin(); one != histories.ended().rend(); ++one) {
        if (!one->one_moment()) return &*one;
        if (MR_MUTANT("history.last_end_only")) break;
    }
    return nullptr;
}

// Whether all that was stored in history `id` still fits together. The id 0 stands for the first history.
inline bool has_only_moments_since(const records::Histories& histories, std::uint32_t id) {
    if (id == histories.current()) return true;
    const records::EndedHistory* const recovered = last_recovered(histories);
    for (auto one = histories.ended().rbegin(); one != histories.ended().rend() && &*one != recovered; ++one) {
        if (one->id() == id) return true;
    }
    return id == 0 && recovered == nullptr;
}

}  // namespace millrace::proto
