// SPDX-License-Identifier: Apache-2.0
//
// Checks of compare-and-set where an ensemble's versions turn negative, and where they begin again at 0.
#pragma once

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "common/metadata/metadata_store.h"

namespace millrace::metadata {

// Each comes a few writes before an edge, or has been driven onto or past one.
inline constexpr Version kVersionsNearEdges[] = {Version{0x7FFF'FFFE}, Version{0x8000'0000},
                                                 Version{kLastVersion.number() - 2}, kLastVersion};

// Counts in the node with compare-and-set, and expects that each stale write fails. REQUIRES: its value is "0".
inline Task<void> expect_compare_and_set(MetadataStore& store, std::string path) {
    const auto is_refused = [](const Result<ChangeId>& write) {
        return !write && write.error().is(ErrorCode::kVersionMismatch);
    };
    int refused = 0;
    for (int count = 0; count < 5 && refused <= 1;) {
        const Node before = (co_await store.get(path, {Freshness::kLatest, {}})).value();
        EXPECT_EQ(before.value, std::to_string(count));
        const Version seen = before.stat.version;
        std::vector<Operation> both{Check{path, seen}, Set{path, std::to_string(count + 1), seen}};
        const Result<ChangeId> written = co_await store.multi(std::move(both));
        EXPECT_EQ(is_refused(written), seen == kLastVersion) << to_string(seen);
        ++(written ? count : refused);
        const std::vector<Operation> stale_writes{Set{path, "stale", seen}, Check{path, seen}, Remove{path, seen}};
        for (const Operation& stale : stale_writes) {
            std::vector<Operation> one{stale};
            EXPECT_TRUE(is_refused(co_await store.multi(std::move(one)))) << to_string(seen);
        }
    }
    const Node last = (co_await store.get(path, {Freshness::kLatest, {}})).value();
    EXPECT_EQ(last.value, "5");
    EXPECT_TRUE((co_await store.remove(path, last.stat.version)).ok());
}

}  // namespace millrace::metadata
