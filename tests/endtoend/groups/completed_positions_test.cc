// SPDX-License-Identifier: Apache-2.0
//
// Goal: a group knows only the segments that it is reading, and a reader that begins at the position made from them
// gets exactly the group's unread events. A reader that ends there gets the others, and a truncation takes those.
// Method: finish the segments of a stream with random scales in a random order.
#include <gtest/gtest.h>

#include <algorithm>

#include "client/group/frontier.h"
#include "common/wire/event.h"
#include "tests/endtoend/groups/bookmark_world.h"

namespace millrace::testing {
namespace {

class ScaledStream : BookmarkWorld {
public:
    explicit ScaledStream(std::uint64_t seed) : BookmarkWorld{seed, false} {
        Random& random = world.random();
        for (int epoch = 0; epoch < 10; ++epoch) {
            must(write(kFirst, 40));
            const auto place = random.between(0, 100);
            const auto sealed = random.between(1, 4);
            must(scale(kFirst, place, sealed, random.between(2, 4)));
        }
        for (const auto& epoch : must(streams.epochs(kFirst, 100))) {
            for (const EpochSegment& one : epoch.segments) unfinished_[one.id] = one.range;
        }
        kept_ = written.size();
    }

    // Returns false if only open segments are left.
    bool finish_a_segment() {
        std::vector<SegmentId> sealed;
        for (const auto& [id, offset] : active()) {
            if (shares_keys(unfinished_.upper_bound(id), unfinished_.end(), id)) sealed.push_back(id);
        }
        if (sealed.empty()) return false;
        // The oldest one goes rarely, so that other keys get far ahead of it.
        const std::size_t first = sealed.size() > 1 && !world.random().one_in(8) ? 1 : 0;
        unfinished_.erase(sealed[world.random().between(first, sealed.size())]);
        return true;
    }

    void check_position() {
        client::ClientCore& core = operator_process.core;
        const auto unread_bytes = [&](const client::group::Cut& offsets) {
            const auto frontier = must(client::group::find_frontier(core, kFirst, offsets, {}));
            return must(client::group::bytes_after(core, kFirst, frontier, {}));
        };
        const Position position{kFirst, must(client::group::complete_offsets(core, kFirst, active()))};
        const std::vector<std::string> later = must(payloads_of(core, kFirst, position));
        EXPECT_EQ(must(payloads_of(core, kFirst, {}, position)).size() + later.size(), kept_) << position.to_string();
        std::size_t read_bytes = 0;
        for (const std::string& payload : later) read_bytes += wire::kEventHeaderBytes + payload.size();
        EXPECT_EQ(read_bytes, unread_bytes(active())) << position.to_string();
        EXPECT_EQ(unread_bytes(position.offsets), unread_bytes(active())) << position.to_string();
        if (!world.random().one_in(10)) return;
        must(streams.truncate(kFirst, position));
        kept_ = later.size();
        EXPECT_EQ(must(payloads_of(core, kFirst)).size(), kept_) << position.to_string();
    }

private:
    using Segments = std::map<SegmentId, KeyRange>;

    bool shares_keys(Segments::const_iterator begin, Segments::const_iterator end, SegmentId id) const {
        return std::any_of(begin, end, [&](const auto& one) { return one.second.overlaps(unfinished_.at(id)); });
    }

    client::group::Cut active() const {
        client::group::Cut offsets;
        for (const auto& [id, keys] : unfinished_) {
            if (!shares_keys(unfinished_.begin(), unfinished_.find(id), id)) offsets[id] = 0;
        }
        return offsets;
    }

    Segments unfinished_;
    std::size_t kept_ = 0;  // the events that no truncation has taken
};

TEST(CompletedPositions, GiveAReaderExactlyTheUnreadEvents) {
    for (std::uint64_t seed = 1; seed <= 16; ++seed) {
        SCOPED_TRACE(seed);
        for (ScaledStream stream{seed}; stream.finish_a_segment();) stream.check_position();
    }
}

}  // namespace
}  // namespace millrace::testing
