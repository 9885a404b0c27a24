// SPDX-License-Identifier: Apache-2.0
//
// Goal: retention cuts close to a bound on size or to a release, between events, and never too far.
// Method: scripted and seeded streams, on a fake store that has event headers and a time index.
#include <gtest/gtest.h>

#include <deque>

#include "common/model/store_attributes.h"
#include "common/wire/event.h"
#include "controller/testing/audit.h"
#include "controller/testing/retention_rounds.h"
#include "tests/sim/scoped_mutant.h"
#include "tests/sim/seeded_test.h"

namespace millrace::controller {
namespace {

using namespace std::chrono_literals;

// A stream with a size policy, and its segments' contents.
class SizedStream {
public:
    struct Contents {
        std::map<std::int64_t, std::int64_t> events;  // the end of each event, by its offset
        std::map<std::int64_t, std::int64_t> index;   // the length at the end of each second
    };

    explicit SizedStream(Cluster& cluster) : cluster_{cluster} {
        cluster_.segments.answer = [this](const std::string& segment, const wire::Message& request) {
            return answer(segment, request);
        };
    }
    ~SizedStream() { cluster_.segments.answer = {}; }

    pb::StreamConfig config(int segments, std::int64_t least, std::int64_t most) const {
        pb::StreamConfig config = Cluster::config(name, segments);
        if (least == 0 && most == 0) return config;
        config.mutable_retentionpolicy()->set_retentiontype(pb::RetentionPolicy::SIZE);
        config.mutable_retentionpolicy()->set_retentionparam(least);
        config.mutable_retentionpolicy()->set_retentionmax(most);
        return config;
    }
    void create(int segments, std::int64_t least, std::int64_t most) {
        cluster_.ask(&service::Service::create_stream, config(segments, least, most));
    }
    void subscribe() {
        pb::ReaderGroupConfiguration group = Cluster::group_config("g", {Cluster::cut(name, {})});
        group.set_readergroupid(kId);
        group.set_generation(0);
        group.set_retentiontype(1);
        cluster_.ask(&service::Service::create_reader_group, group);
    }
    void release(const Cluster::Offsets& until) {
        pb::SubscriberStreamCut request;
        request.set_subscriber("s/g");
        request.set_readergroupid(kId);
        *request.mutable_streamcut() = Cluster::cut(name, until);
        EXPECT_EQ(cluster_.ask(&service::Service::update_subscriber_stream_cut, request).status(),
                  pb::UpdateSubscriberStatus::SUCCESS);
    }
    // `bytes` includes the header.
    void write(std::int64_t id, std::int64_t bytes, int count = 1) {
        std::int64_t& length = cluster_.segments.segments.at(segment_name(name, SegmentId{id})).length;
        Contents& contents = contents_[segment_name(name, SegmentId{id})];
        for (; count > 0; --count, length += bytes) {
            if (has_headers) contents.events[length] = length + bytes;
        }
        if (has_index) contents.index[now_s()] = length;
    }
    // Runs rounds until the head stays.
    void retain() {
        for (Cluster::Offsets before; before != cluster_.head(name);) {
            before = cluster_.head(name);
            cluster_.retain();
            EXPECT_TRUE(cluster_.settle());
        }
    }
    Cluster::Offsets tail() {
        Cluster::Offsets offsets;
        for (const std::int64_t id : cluster_.current(name))
            offsets[id] = cluster_.segments.segments.at(segment_name(name, SegmentId{id})).length;
        return offsets;
    }
    std::int64_t left() const {
        std::int64_t bytes = 0;
        for (const auto& [segment, state] : cluster_.segments.segments) bytes += state.length - state.start;
        return bytes;
    }
    bool is_cut_between_events() {
        return std::ranges::all_of(cluster_.segments.segments, [this](const auto& one) {
            const auto& [segment, state] = one;
            return state.start == state.length || contents_[segment].events.contains(state.start);
        });
    }

    const StreamName name{"s", "sized"};
    bool has_headers = true;
    bool has_index = true;
    std::int64_t lost_below = 0;
    std::int64_t read_bytes = 0;

private:
    static constexpr const char* kId = "0123abcd-0000-4000-8000-000000000001";

    std::int64_t now_s() { return cluster_.node().runtime().clock.wall_now().time_since_epoch().count() / 1000; }

    Result<wire::Message> answer(const std::string& segment, const wire::Message& request) {
        const Contents& contents = contents_[segment];
        if (const auto* const get = std::get_if<wire::GetSegmentAttribute>(&request)) {
            const auto later = contents.index.lower_bound(time_of_attribute(get->attribute_id).value() / 1000);
            return wire::Message{
                wire::SegmentAttribute{0, later == contents.index.begin() ? 0 : std::prev(later)->second}};
        }
        const auto& read = std::get<wire::ReadSegment>(request);
        if (read.offset < lost_below) return Error{ErrorCode::kCorrupt, "the object is lost"};
        // Replies end at the borders of extents, also within a header.
        const std::int64_t end = std::min(read.offset + read.suggested_length, (read.offset / 4099 + 1) * 4099);
        std::string bytes(static_cast<std::size_t>(end - read.offset), 'x');
        for (auto at = contents.events.lower_bound(read.offset - 7); at != contents.events.lower_bound(end); ++at) {
            const auto header = wire::event_header(static_cast<std::size_t>(at->second - at->first - 8));
            for (std::int64_t i = std::max(at->first, read.offset); i < std::min(at->first + 8, end); ++i)
                bytes[i - read.offset] = static_cast<char>(header[i - at->first]);
        }
        read_bytes += end - read.offset;
        return wire::Message{wire::SegmentRead{segment, read.offset, false, false, Bytes::copy_of(bytes), 0}};
    }

    Cluster& cluster_;
    std::map<std::string, Contents> contents_;
};

class Bounds : public RetentionRounds {
protected:
    void wait(std::chrono::seconds time) { cluster_.world().run_for(time); }

    SizedStream stream_{cluster_};
};

TEST_F(Bounds, ABurstLosesOnlyItsOldestEvents) {
    stream_.create(1, 0, 10'000);
    round();
    stream_.write(0, 11, 1000);
    round();
    EXPECT_EQ(stream_.left(), 909 * 11);
}

TEST_F(Bounds, EventsThatAreOlderThanThePolicyGoOldestFirstWithoutBeingRead) {
    stream_.create(2, 0, 0);
    for (int second = 0; second < 200; ++second) {
        stream_.write(second / 100, 1000, 10);
        wait(1s);
    }
    ASSERT_EQ(cluster_.update(stream_.config(2, 1'504'000, 0)), pb::UpdateStreamStatus::SUCCESS);
    round();
    EXPECT_GE(stream_.left(), 1'504'000);
    EXPECT_LE(stream_.left(), 1'504'000 * 65 / 64);
    EXPECT_EQ(segment(stream_.name, 1).start, 0);
    EXPECT_EQ(stream_.read_bytes, 0);
}

TEST_F(Bounds, SegmentsWithoutAnIndexGoBeforeTheirSuccessors) {
    stream_.create(1, 0, 0);
    stream_.has_index = false;
    stream_.write(0, 100, 100);
    stream_.has_index = true;
    ASSERT_EQ(cluster_.scale(stream_.name, {0}, {{0.0, 1.0}})->status(), pb::ScaleResponse::STARTED);
    ASSERT_TRUE(cluster_.settle());
    for (int second = 0; second < 100; ++second) {
        stream_.write(SegmentId::of(1, StreamEpoch{1}).value, 100);
        wait(1s);
    }
    ASSERT_EQ(cluster_.update(stream_.config(1, 15'000, 0)), pb::UpdateStreamStatus::SUCCESS);
    round();
    EXPECT_EQ(cluster_.head(stream_.name), (Cluster::Offsets{{0, 5000}}));
}

TEST_F(Bounds, TheNewestEventStaysHoweverLargeItIs) {
    stream_.create(1, 0, 10'000);
    stream_.write(0, 100, 5);
    stream_.write(0, 1'000'000'000);
    stream_.retain();
    EXPECT_EQ(stream_.left(), 1'000'000'000);
    stream_.write(0, 100);
    stream_.retain();
    EXPECT_EQ(stream_.left(), 100);
    EXPECT_LT(stream_.read_bytes, 100'000);
}

// The sanitizer's build also reports an overflow that happens to give the right cut.
TEST_F(Bounds, ABoundNearTheLargestNumberKeepsEverything) {
    stream_.create(1, 0, 0);
    for (const std::int64_t huge : {INT64_MAX, INT64_MAX - INT64_MAX / 100}) {
        for (const auto& [least, most] :
             {std::pair<std::int64_t, std::int64_t>{huge, 0}, {0, huge}, {huge - 1, huge}}) {
            ASSERT_EQ(cluster_.update(stream_.config(1, least, most)), pb::UpdateStreamStatus::SUCCESS);
            stream_.write(0, 100, 10);
            wait(1s);
            round();
            EXPECT_EQ(segment(stream_.name, 0).start, 0) << least << " to " << most;
        }
    }
    EXPECT_EQ(stream_.read_bytes, 0);
}

TEST_F(Bounds, AByteStreamIsCutBetweenAppends) {
    stream_.create(1, 0, 2500);
    stream_.has_headers = false;
    for (int second = 0; second < 10; ++second) {
        stream_.write(0, 1000);
        wait(1s);
    }
    stream_.retain();
    EXPECT_EQ(stream_.left(), 3000);
}

TEST_F(Bounds, LostBytesStayUntilTheBoundHasPassedThem) {
    stream_.create(1, 0, 1000);
    stream_.write(0, 100, 20);
    stream_.lost_below = 2000;
    const LoggedLines logged{"cannot read old events"};
    round();
    EXPECT_EQ(stream_.left(), 2000);
    EXPECT_EQ(logged.lines.size(), 1u);
    wait(1s);
    stream_.write(0, 100, 15);
    round();
    EXPECT_EQ(stream_.left(), 1000);
}

TEST_F(Bounds, AReleaseFreesItsEventsUpToTheMinimum) {
    stream_.create(1, 10, INT64_MAX);
    stream_.subscribe();
    stream_.write(0, 10'000, 100);
    for (const auto& [release, head] : {std::pair{500'000, 500'000}, {705'000, 700'000}, {5'000'000, 990'000}}) {
        stream_.release({{0, release}});
        round();
        EXPECT_EQ(segment(stream_.name, 0).start, head);
    }
}

TEST_F(Bounds, AMaximumTakesReleasedEventsBeforeOlderOnes) {
    stream_.create(2, 10, 1500);
    stream_.subscribe();
    stream_.write(0, 100, 10);
    wait(2s);
    stream_.write(1, 100, 10);
    stream_.release({{0, 0}, {1, 400}});
    stream_.retain();
    EXPECT_EQ(cluster_.head(stream_.name), (Cluster::Offsets{{0, 100}, {1, 400}}));
}

// Returns the first violation.
std::string run_sized_stream(std::uint64_t seed) {
    constexpr std::int64_t kEventMax = 300;
    SeededRandom random{seed};
    const auto below = [&random](std::size_t end) { return static_cast<std::int64_t>(random.between(0, end)); };
    Cluster cluster{seed};
    cluster.make_scope("s");
    SizedStream stream{cluster};
    const std::int64_t least = random.one_in(3) ? 0 : 1 + below(5000);
    const std::int64_t most = least > 0 && random.one_in(2) ? 0 : least + 1 + below(random.one_in(3) ? 100 : 10'000);
    const bool subscribed = least > 0 && random.one_in(2);
    stream.create(1 + static_cast<int>(below(3)), least, most);
    if (subscribed) stream.subscribe();
    using Lengths = std::map<std::string, segments::FakeSegments::Segment>;
    Lengths released;
    std::deque<std::pair<Cluster::Offsets, Lengths>> tails;
    for (int step = 0; step < 40; ++step) {
        const std::vector<std::int64_t> current = cluster.current(stream.name);
        for (std::int64_t i = below(8); i > 0; --i) {
            const std::int64_t bytes = 8 + below(kEventMax - 8);
            stream.write(current[below(current.size())], bytes, 3);
        }
        tails.emplace_back(stream.tail(), cluster.segments.segments);
        if (random.one_in(2)) cluster.world().run_for(std::chrono::milliseconds{below(3000)});
        if (random.one_in(4)) {
            // Replace one or two neighbours by up to three segments.
            const auto segments = store::to_epoch(cluster.record(stream.name)->current()).segments;
            const std::int64_t first = below(segments.size());
            const std::int64_t last = std::min(first + below(2), std::ssize(segments) - 1);
            std::vector<std::int64_t> sealed;
            for (std::int64_t i = first; i <= last; ++i) sealed.push_back(segments[i].id.value);
            const KeyRange keys{segments[first].range.low, segments[last].range.high};
            std::vector<KeyRange> ranges{keys};
            for (std::int64_t i = below(3); i > 0; --i) {
                const double middle = (2 * ranges.back().low + keys.high) / 3;
                ranges.back().high = middle;
                ranges.push_back({middle, keys.high});
            }
            (void)cluster.scale(stream.name, sealed, ranges);
            if (!cluster.settle()) return "a scale hangs";
        }
        if (subscribed && random.one_in(3)) {
            tails.erase(tails.begin(), tails.begin() + below(tails.size()));
            stream.release(tails.front().first);
            released = tails.front().second;
        }
        if (!random.one_in(3)) continue;
        if (random.one_in(5)) cluster.restart();
        const std::int64_t before = stream.left();
        std::int64_t unreleased = 0;
        for (const auto& [segment, now] : cluster.segments.segments)
            unreleased += now.length - std::max(now.start, released[segment].length);
        stream.retain();
        const std::int64_t left = stream.left();
        const std::string state = " at step " + std::to_string(step) + ": " + std::to_string(left) + " of " +
                                  std::to_string(before) + " bytes, least " + std::to_string(least) + ", most " +
                                  std::to_string(most) + ", unreleased " + std::to_string(unreleased);
        if (!stream.is_cut_between_events()) return "a cut within an event" + state;
        if (!cluster.valid(stream.name, cluster.head(stream.name))) return "an invalid head" + state;
        if (left < std::min(before, std::max<std::int64_t>(least, 1))) return "below the minimum" + state;
        std::int64_t wanted = least == 0 ? most : subscribed ? std::max(least, unreleased) : least;
        if (most > 0) wanted = std::min(wanted, most);
        const std::int64_t slack = wanted / 64 + kEventMax * std::ssize(cluster.head(stream.name));
        // The release and the minimum can each hold back other segments.
        if (left > wanted + slack + (subscribed ? least : 0)) return "too much stays" + state;
        const bool is_forced = most > 0 && before > most;
        if (left < std::min(before, wanted - (is_forced ? most / 64 + kEventMax : 0)))
            return "too little stays" + state;
    }
    const std::vector<std::string> wrong = audit(cluster);
    return wrong.empty() ? "" : wrong.front();
}

class SeededBounds : public sim::SeededTest {};

TEST_P(SeededBounds, HoldAcrossScalesReleasesAndRestarts) { EXPECT_EQ(run_sized_stream(seed()), ""); }

INSTANTIATE_TEST_SUITE_P(Seeds, SeededBounds, sim::seeds(20), sim::seed_name);

TEST(BoundsMutants, AreFound) {
    for (const char* mistake : {"retention.cut_anywhere", "retention.pass_limit"}) {
        const sim::ScopedMutant mutant{mistake};
        std::uint64_t seed = 1;
        while (seed <= 20 && run_sized_stream(seed).empty()) ++seed;
        EXPECT_LE(seed, 20u) << mistake;
    }
}

TEST_F(Bounds, ATrustedReleaseWouldCutAnEvent) {
    const sim::ScopedMutant mutant{"retention.trust_release"};
    stream_.create(1, 10, 0);
    stream_.subscribe();
    stream_.write(0, 100, 10);
    stream_.release({{0, 150}});
    round();
    EXPECT_FALSE(stream_.is_cut_between_events());
}

}  // namespace
}  // namespace millrace::controller
