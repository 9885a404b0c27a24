// SPDX-License-Identifier: Apache-2.0
//
// Tests what keeps a container fast with many segments: small cache blocks, rare snapshots, and passes in pieces.
#include <gtest/gtest.h>

#include <deque>
#include <set>

#include "segmentstore/container/testing/container_fixture.h"
#include "segmentstore/container/testing/fake_storage.h"
#include "segmentstore/state/merges.h"
#include "segmentstore/tiering/snapshot_encoder.h"

namespace millrace::container {
namespace {

TEST(DataCache, KeepsTheUntieredBytesOfMoreSegmentsThanItHasFullBlocksFor) {
    DataCache cache{4 << 20};
    const Bytes event = Bytes::copy_of(std::string(500, 'x'));
    std::deque<SegmentCache> segments;
    for (int i = 0; i < 1500; ++i) segments.emplace_back(cache).append(0, event);
    for (const SegmentCache& segment : segments) ASSERT_EQ(segment.find(0, 500), event);
    EXPECT_LE(cache.bytes(), cache.budget());
}

TEST(DataCache, ThrottlesWritersBeforeSmallBlocksCrowdOutUntieredBytes) {
    for (const std::size_t count : {10u, 1000u, 1600u, 2000u}) {
        for (const std::size_t size : {100u, 1000u}) {
            DataCache cache{4 << 20};
            const MonotonicTime now{1s};
            const tiering::Pace::Move move{cache.pace(), now};
            const Bytes event = Bytes::copy_of(std::string(size, 'x'));
            std::deque<SegmentCache> segments;
            for (std::size_t i = 0; i < count; ++i) segments.emplace_back(cache).append(0, Bytes::copy_of("x"));
            std::size_t bytes = 0;
            for (std::size_t i = 0; !cache.backlogged(now, 0); ++i, bytes += size) {
                segments[i % count].append(static_cast<std::int64_t>(1 + i / count * size), event);
                cache.pace().change_untiered(bytes, bytes + size);
            }
            EXPECT_GE(bytes, cache.budget() * 3 / 8) << count << " segments, events of " << size;
            for (const SegmentCache& segment : segments)
                ASSERT_FALSE(segment.find(0, 1).empty()) << count << " segments, events of " << size;
        }
    }
}

TEST(DataCache, EvictsTheTieredEndOfAQuietSegmentUntilItGrowsAgain) {
    DataCache cache{1 << 20};
    SegmentCache waits{cache}, quiet{cache}, grows{cache}, busy{cache};
    const Bytes event = Bytes::copy_of("event");
    for (SegmentCache* segment : {&waits, &grows, &quiet}) segment->append(0, event);
    grows.moved_before(5);
    quiet.moved_before(5);
    grows.append(5, event);
    const Bytes block = Bytes::copy_of(std::string(SegmentCache::kMinBlock, 'x'));
    for (std::int64_t at = 0; !quiet.find(0, 1).empty(); at += std::ssize(block)) {
        busy.append(at, block);
        busy.moved_before(at);
    }
    EXPECT_EQ(waits.find(0, 100), event);
    EXPECT_EQ(as_text(grows.find(0, 100).view()), "eventevent");
}

// Applies random operations to a table.
class RandomTable {
public:
    explicit RandomTable(std::uint64_t seed) : random_{seed} {}
    ~RandomTable() { table.forget_cached(); }

    // Applies a window that holds everything so far, as tiering would have written it.
    void tier() {
        const Lsn planned = next(table.committed());
        const ObjectId object{OwnerEpoch{1}, planned.number()};
        apply_of_storage(OperationType::kObjectPlanned, ObjectPlanned{object, false});
        WindowTiered window{.object = object, .cursor = {log::Index{planned.number()}, planned}, .runs = {}};
        table.for_each([&](const std::shared_ptr<Segment>& segment) {
            if (segment->merged) return;
            std::int64_t begin = std::max(segment->tiered.end(), segment->committed.start_offset);
            const auto add_run_up_to = [&](std::int64_t end) {
                if (begin < end)
                    window.runs.push_back({segment->key, begin, 0, static_cast<std::uint32_t>(end - begin), 0});
            };
            for (const TieredExtent& adopted : adoptable_extents(*segment, planned)) {
                add_run_up_to(adopted.offset);
                begin = std::max(begin, adopted.end());
            }
            add_run_up_to(segment->committed.length);
        });
        apply_of_storage(OperationType::kWindowTiered, std::move(window));
    }

    void change() {
        const Lsn lsn = next(table.committed());
        TableChange change;
        change.wall_ms = static_cast<std::int64_t>(lsn.number()) * 700;
        const std::uint64_t kind = random_.between(0, 9);
        if (kind < 4 || names_.size() < 2) {
            change.type = OperationType::kCreateSegment;
            change.segment = table.add(names_.emplace_back("s" + to_string(lsn)), SegmentKey{lsn.number()}, {});
            return table.apply(change, lsn);
        }
        const std::shared_ptr<Segment> segment = change.segment = take_any();
        const std::int64_t length = segment->committed.length;
        if (kind == 4) {
            change.type = OperationType::kDeleteSegment;
            return table.apply(change, lsn);
        }
        if (kind == 5) {
            const std::shared_ptr<Segment> source = take_any();
            change.type = OperationType::kMergeSegment;
            change.merge = std::make_unique<MergeSegment>();
            change.merge->source = source->key;
            change.merge->offset = length;
            change.merge->length = source->committed.length;
        } else if (kind == 6) {
            change.type = OperationType::kTruncateSegment;
            change.start_offset = length;
        } else {
            change.type = OperationType::kAppend;
            change.data_bytes = 10;
            change.extents = 1;
            change.value = length;
            table.extents.push_back(Extent::run(length, log::Index{lsn.number()}, 0, 10));
        }
        names_.push_back(segment->name);
        table.apply(change, lsn);
    }

private:
    void apply_of_storage(OperationType type, Operation::What what) {
        TableChange change;
        change.type = type;
        change.of_storage = std::make_unique<Operation>(0, std::move(what));
        table.apply(change, next(table.committed()));
    }

    std::shared_ptr<Segment> take_any() {
        std::swap(names_[random_.next() % names_.size()], names_.back());
        const std::shared_ptr<Segment> segment = table.find(names_.back());
        names_.pop_back();
        return segment;
    }

    SeededRandom random_;
    std::vector<std::string> names_;
    DataCache cache_{1 << 20};

public:
    SegmentTable table{cache_};
};

TEST(SnapshotEncoder, EncodesTheStateOfItsFirstMomentWhateverChangesBetweenThePieces) {
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        RandomTable random{seed};
        for (int i = 0; i < 200; ++i) random.change();
        const ByteBuffer at_once = tiering::SnapshotEncoder{random.table, {}}.next_piece(SIZE_MAX);
        ASSERT_EQ(decode_snapshot(at_once.view()).value().segments.size(), random.table.by_key().size());

        tiering::SnapshotEncoder encoder{random.table, {}};
        ByteBuffer in_pieces;
        int pieces = 0;
        for (; !encoder.done(); ++pieces) {
            for (std::uint64_t i = 0; i < seed % 20; ++i) random.change();
            in_pieces.append(encoder.next_piece(200).view());
        }
        EXPECT_GT(pieces, 1);
        ASSERT_EQ(in_pieces, at_once) << "seed " << seed;
    }
}

// Whether a reader finds a place for each byte of the segment.
bool is_readable(const Segment& segment) {
    for (std::int64_t at = segment.committed.start_offset; at < segment.committed.length; at += 10) {
        if (!source_at(segment, at) && !segment.tiered.find(at) && !segment.extents.find(at)) return false;
    }
    return true;
}

std::set<SegmentKey> untiered_keys(const SegmentTable& table) {
    std::set<SegmentKey> keys;
    for (const auto& segment : table.untiered()) keys.insert(segment->key);
    return keys;
}

TEST(SegmentTable, AWindowInPiecesEndsLikeAWindowAtOnceWhateverCommitsMeanwhile) {
    int commits_in_between = 0;
    for (std::uint64_t seed = 1; seed <= 50; ++seed) {
        RandomTable at_once{seed}, in_pieces{seed};
        in_pieces.table.spread_windows();
        const auto change_both = [&] {
            at_once.change();
            in_pieces.change();
        };
        for (int window = 0; window < 6; ++window) {
            for (int i = 0; i < 60; ++i) change_both();
            at_once.tier();
            in_pieces.tier();
            for (; in_pieces.table.continue_window(seed % 4 + 1); ++commits_in_between) {
                in_pieces.table.for_each([&](const auto& segment) { ASSERT_TRUE(is_readable(*segment)) << seed; });
                change_both();
            }
            ASSERT_EQ(untiered_keys(in_pieces.table), untiered_keys(at_once.table)) << "seed " << seed;
            const ByteBuffer expected = tiering::SnapshotEncoder{at_once.table, {}}.next_piece(SIZE_MAX);
            ASSERT_EQ(tiering::SnapshotEncoder(in_pieces.table, {}).next_piece(SIZE_MAX), expected) << "seed " << seed;
        }
    }
    EXPECT_GT(commits_in_between, 300);
}

// A container whose snapshot is several times as large as a window.
class LargeSnapshotTest : public ContainerTest {
protected:
    void SetUp() override {
        options.storage = &storage;
        options.tiering = {.window_bytes = 4096, .max_age = 1h, .snapshot_piece_bytes = 512, .large_snapshot_bytes = 0};
        ASSERT_TRUE(open().ok());
        for (int i = 0; i < 100; ++i) ASSERT_EQ(container->create("s" + std::to_string(i), {}).status, Status::kOk);
        create();
        container->tier_now();
        world.run_for(1s);
        handle = std::move(container->setup_append(kName, writer_id(1)).handle);
        before = container->counts();
        ASSERT_GT(before.snapshots, 0u);
    }
    void add_windows(int count) {
        for (int i = 0; i < count; ++i) {
            const std::string data(5000, static_cast<char>('a' + ++last_event % 26));
            expected += data;
            ASSERT_EQ(append(handle, last_event, data).status, Status::kOk);
            world.run_for(1s);
        }
    }
    std::uint64_t new_snapshots() const { return container->counts().snapshots - before.snapshots; }

    storage::FakeStorage storage;
    WriterHandle handle;
    Container::Counts before;
    std::int64_t last_event = 0;
    std::string expected;
};

TEST_F(LargeSnapshotTest, WaitsForSeveralWindowsWhichAStartReplays) {
    add_windows(10);
    EXPECT_EQ(container->counts().windows - before.windows, 10u);
    EXPECT_EQ(new_snapshots(), 1u);
    ASSERT_TRUE(crash().ok());
    EXPECT_EQ(read_all(), expected);
    EXPECT_EQ(container->counts().segments, 101u);
}

TEST_F(LargeSnapshotTest, WaitsNoLongerThanHalfTheMaximumAge) {
    add_windows(1);
    world.run_for(29min);
    EXPECT_EQ(new_snapshots(), 0u);
    world.run_for(2min);
    EXPECT_EQ(new_snapshots(), 1u);
}

TEST_F(LargeSnapshotTest, DoesNotWaitWhenTheLogNeedsRoom) {
    add_windows(1);
    const log::Index first = disk.first;
    container->tier_now();
    world.run_for(1s);
    EXPECT_GT(disk.first, first);
}

TEST_F(LargeSnapshotTest, KeepsWritersThrottledDuringABacklog) {
    add_windows(1);
    DataCache& cache = *caches.back();
    cache.pace().change_untiered(0, cache.budget());
    EXPECT_FALSE(cache.backlogged(world.now(), 0));
    storage.hold(true);
    container->space_is_short(true);
    ASSERT_TRUE(world.run_until([&] { return storage.held() > 0; }, 1s));
    EXPECT_TRUE(cache.backlogged(world.now(), 0));
    storage.hold(false);
    ASSERT_TRUE(world.run_until([&] { return new_snapshots() == 1; }, 1s));
    EXPECT_FALSE(cache.backlogged(world.now(), 0));
    cache.pace().change_untiered(cache.budget(), 0);
}

TEST_F(LargeSnapshotTest, DoesNotWaitWhenSpaceIsShort) {
    add_windows(1);
    container->space_is_short(true);
    world.run_for(1s);
    EXPECT_EQ(new_snapshots(), 1u);
}

}  // namespace
}  // namespace millrace::container
