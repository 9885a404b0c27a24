// SPDX-License-Identifier: Apache-2.0
#include "cli/flink/follower.h"

#include <gtest/gtest.h>

#include <map>
#include <random>

#include <nlohmann/json.hpp>

namespace millrace::cli::flink {
namespace {

const std::string kJobId(32, 'a');
const std::string kJobPath = "/jobs/" + kJobId;

// A job with a source, and a vertex that cannot run in parallel.
class FlinkFollower : public testing::Test {
protected:
    Result<Reply> answer(const std::string& path, const std::string& body) {
        if (away) return Error{ErrorCode::kUnavailable, "refused after " + std::to_string(now) + " ms"};
        if (const auto odd = replies.find(body.empty() ? path : "PUT"); odd != replies.end()) return odd->second;
        nlohmann::json reply = nlohmann::json::object();
        if (!body.empty()) {
            puts.push_back(body);
            const nlohmann::json wanted = nlohmann::json::parse(body);
            for (Vertex& vertex : vertices) {
                vertex.lower = wanted.at(vertex.id).at("parallelism").at("lowerBound");
                vertex.upper = wanted.at(vertex.id).at("parallelism").at("upperBound");
                vertex.running = std::min(vertex.upper, slots);
            }
        } else if (path == "/jobs") {
            reply["jobs"].push_back({{"id", kJobId}, {"status", state}});
            reply["jobs"].push_back({{"id", std::string(32, 'f')}, {"status", other_state}});
        } else if (path == "/overview") {
            reply["slots-available"] = slots - vertices[0].running;
        } else if (path == kJobPath) {
            reply["state"] = state;
            for (const Vertex& one : vertices)
                reply["vertices"].push_back(
                    {{"id", one.id}, {"parallelism", one.running}, {"maxParallelism", one.most}, {"name", one.name}});
        } else if (path.ends_with("/config")) {
            reply["execution-config"]["job-parallelism"] = configured;
        } else if (path.ends_with("busyTimeMsPerSecond")) {
            reply = nlohmann::json::array();
            const bool works = path.find(vertices[0].id) != path.npos;
            if (work >= 0) reply.push_back({{"avg", works ? 1000 * std::min(1.0, work / vertices[0].running) : 0}});
        } else if (path.ends_with("requirements")) {
            for (const Vertex& one : vertices)
                reply[one.id]["parallelism"] = {{"lowerBound", one.lower}, {"upperBound", one.upper}};
        } else {
            reply = nlohmann::json::array();
            if (backlog >= 0 && path.find(vertices[0].id) != path.npos)
                reply.push_back({{"id", "Source__a&b.pendingBytes"}, {"sum", backlog}});
            EXPECT_EQ(path.find("a&b"), path.npos);
        }
        std::string text = reply.dump();
        if (damage) damage(text);
        return Reply{200, text};
    }

    // Steps once a second, and returns the last result.
    Result<bool> watch(int seconds, const Result<std::size_t>& segments) {
        if (!follower) {
            follower.emplace(
                options, [this](const std::string& path, const std::string& body) { return answer(path, body); },
                [this](const std::string& sentence) { said.push_back(sentence); }, std::chrono::seconds{now});
        }
        Result<bool> going = true;
        for (int i = 0; i < seconds && going && *going; ++i) {
            if (work > 0) backlog = std::max(0.0, backlog + 1000 * (work - vertices[0].running));
            going = follower->step(std::chrono::seconds{now++}, segments);
        }
        return going;
    }
    void run(int seconds, std::size_t segments) {
        const Result<bool> going = watch(seconds, segments);
        ASSERT_TRUE(going && *going) << (going ? "" : going.error().detail());
    }
    std::string failure(int seconds) {
        const Result<bool> going = watch(seconds, std::size_t{4});
        follower.reset();
        return going ? "" : going.error().detail();
    }
    int upper() const { return vertices[0].upper; }

    FollowOptions options{.job = kJobId};
    std::vector<Vertex> vertices{{std::string(32, '1'), 1, 64, 1, 1, "in"}, {std::string(32, '2'), 1, 1, 1, 1, "out"}};
    std::string state = "RUNNING", other_state = "FAILED";
    int slots = 100;
    int configured = -1;
    double backlog = 0;
    double work = 0;  // the subtasks that the load keeps busy; negative: Flink has no metrics
    bool away = false;
    std::map<std::string, Reply> replies;
    std::function<void(std::string&)> damage;
    std::vector<std::string> said, puts;
    int now = 1000;
    std::optional<Follower> follower;
};

TEST_F(FlinkFollower, ScalesUpSoonAndDownLateAndSaysEachThingOnce) {
    run(5, 1);
    run(10, 8);
    EXPECT_EQ(upper(), 1);
    run(5, 8);
    EXPECT_EQ(upper(), 8);
    EXPECT_EQ(vertices[0].lower, 1);
    EXPECT_EQ(vertices[1].upper, 1);
    run(120, 2);
    EXPECT_EQ(upper(), 8);
    run(1, 2);
    EXPECT_EQ(said, (std::vector<std::string>{
                        "1 segment: the job runs with parallelism 1",
                        "8 segments: will scale up from 1 to 8 if that lasts 10 s",
                        "8 segments: scaling up from 1 to 8: 'in'",
                        "8 segments: the job runs with parallelism 8",
                        "2 segments: will scale down from 8 to 2 if that lasts 120 s",
                        "2 segments: scaling down from 8 to 2: 'in'",
                    }));
}

TEST_F(FlinkFollower, IgnoresAFlickerButNotSteadyGrowth) {
    for (int round = 0; round < 10; ++round) {
        run(9, 4);
        run(1, 1);
    }
    EXPECT_TRUE(puts.empty());
    for (std::size_t segments = 2; segments <= 8; ++segments) run(5, segments);
    EXPECT_EQ(puts.size(), 1u);
    EXPECT_EQ(upper(), 8);
}

TEST_F(FlinkFollower, KeepsWithinItsLimitsAndNamesThem) {
    options = {.job = kJobId, .least = 2, .most = 100, .segments_per_task = 3, .down_after_seconds = 1};
    run(12, 10);
    EXPECT_EQ(upper(), 4);
    EXPECT_EQ(vertices[0].lower, 1);
    EXPECT_EQ(vertices[1].lower, 1);
    run(11, 10'000);
    EXPECT_EQ(said.back(), "10000 segments (the job's maximum parallelism applies): scaling up from 4 to 64: 'in'");
    run(2, 1);
    EXPECT_EQ(said.back(), "1 segment (--min applies): scaling down from 64 to 2: 'in'");
}

TEST_F(FlinkFollower, ScalesDownOnlyWithASmallBacklog) {
    run(11, 8);
    backlog = -1;
    run(200, 1);
    EXPECT_NE(said.back().find("no source of the job reports pendingBytes"), std::string::npos);
    backlog = 17 << 20;
    run(200, 1);
    EXPECT_EQ(said.back(), "1 segment: not scaling down from 8 to 1 while the job's backlog exceeds 16 MiB");
    backlog = 16 << 20;
    run(1, 1);
    EXPECT_EQ(upper(), 1);
}

TEST_F(FlinkFollower, KeepsTheSubtasksThatTheBusyTimeNeeds) {
    run(11, 8);
    work = -1;
    run(200, 1);
    EXPECT_EQ(said.back(), "1 segment: not scaling down from 8 to 1 while Flink reports no busy time for the job");
    work = 1.8;
    run(600, 1);
    EXPECT_EQ(puts.size(), 2u);
    EXPECT_EQ(said.back(), "1 segment (the job's busy time applies): the job runs with parallelism 3");
    work = 0.5;
    run(130, 1);
    EXPECT_EQ(upper(), 1);
}

TEST_F(FlinkFollower, KeepsTheSubtasksThatAHotOneNeeds) {
    run(11, 8);
    replies[kJobPath + "/vertices/" + vertices[0].id + "/subtasks/metrics?agg=avg,max&get=busyTimeMsPerSecond"] =
        Reply{200, R"([{"avg": 256, "max": 912}])"};
    run(600, 1);
    EXPECT_EQ(upper(), 8);
}

TEST_F(FlinkFollower, SettlesAboveEveryLoadWithoutSwinging) {
    for (work = 0.3; work < 40; work *= 2.6) {
        run(500, 1);
        const std::size_t changes = puts.size();
        run(250, 1);
        EXPECT_GE(upper(), work);
        EXPECT_LE(upper(), work / 0.7 + 2);
        EXPECT_LE(puts.size(), changes + 1) << work;
    }
}

TEST_F(FlinkFollower, DoesNotGrowForABacklogThatShrinks) {
    backlog = 1e9;
    work = 0.99;
    run(500, 1);
    EXPECT_TRUE(puts.empty());
}

TEST_F(FlinkFollower, WarnsWhenALimitLetsTheBacklogGrow) {
    options.most = 2;
    work = 5;
    run(300, 1);
    EXPECT_EQ(puts.size(), 1u);
    EXPECT_TRUE(
        said.back().starts_with("1 segment (--max applies): the job runs with parallelism 2, and its backlog grows"));
}

TEST_F(FlinkFollower, LeavesAVertexWithItsOwnParallelismAlone) {
    vertices = {{std::string(32, '1'), 3, 64, 1, 3, "in"}, {std::string(32, '2'), 1, 64, 1, 1, "out"}};
    run(20, 3);
    EXPECT_EQ(said, (std::vector<std::string>{"'out' keeps its own parallelism 1: the job's is 3",
                                              "3 segments: the job runs with parallelism 3"}));
    run(130, 1);
    run(20, 5);
    EXPECT_EQ(upper(), 5);
    EXPECT_EQ(vertices[1].upper, 1);
}

TEST_F(FlinkFollower, TellsAPinnedSourceByTheJobsDefault) {
    vertices = {{std::string(32, '1'), 8, 64, 1, 8, "in"}, {std::string(32, '2'), 2, 64, 1, 2, "out"}};
    configured = 2;
    run(11, 4);
    EXPECT_EQ(said.back(), "4 segments: scaling up from 2 to 4: 'out'");
    EXPECT_EQ(upper(), 8);
}

TEST_F(FlinkFollower, DoesNotGuessThePinsOfARescaledJob) {
    vertices = {{std::string(32, '1'), 8, 64, 1, 8, "in"}, {std::string(32, '2'), 4, 64, 1, 4, "out"}};
    configured = 2;
    EXPECT_NE(failure(1).find("--pin"), std::string::npos);
    options.pins = {"in"};
    run(11, 6);
    EXPECT_EQ(said.back(), "6 segments: scaling up from 4 to 6: 'out'");
}

TEST_F(FlinkFollower, PinsByName) {
    vertices[1].most = 64;
    options.pins = {"ut"};
    run(11, 4);
    EXPECT_EQ(said.back(), "4 segments: scaling up from 1 to 4: 'in'");
    follower.reset();
    options.pins = {"sink"};
    EXPECT_EQ(failure(1), "--pin sink matches no vertex; the job has 'in', 'out'");
    options.pins = {"out", vertices[0].id};
    EXPECT_TRUE(failure(1).starts_with("every vertex of the job is pinned"));
}

TEST_F(FlinkFollower, LeavesLowerBoundsAlone) {
    vertices[0] = {vertices[0].id, 4, 64, 2, 4, "in"};
    run(11, 8);
    run(130, 1);
    EXPECT_EQ(said.back(), "1 segment (Flink's lower bound applies): the job runs with parallelism 2");
    EXPECT_EQ(vertices[0].lower, 2);
}

TEST_F(FlinkFollower, ChangesNothingInADryRun) {
    options.dry_run = true;
    run(100, 8);
    EXPECT_TRUE(puts.empty());
    EXPECT_EQ(said, (std::vector<std::string>{"8 segments: will scale up from 1 to 8 if that lasts 10 s",
                                              "8 segments: would scale up from 1 to 8: 'in'"}));
}

TEST_F(FlinkFollower, ExplainsMissingSlots) {
    slots = 3;
    run(100, 8);
    EXPECT_EQ(puts.size(), 1u);
    EXPECT_NE(said.back().find("parallelism 3 instead of 8, and Flink has no free slot"), std::string::npos);
}

TEST_F(FlinkFollower, OutlastsOutagesAndConflicts) {
    run(5, 8);
    away = true;
    run(1000, 8);
    EXPECT_EQ(said.size(), 2u);
    away = false;
    ASSERT_TRUE(watch(100, Error{ErrorCode::kUnavailable, "no controller"}));
    EXPECT_EQ(said.back(), "cannot see the stream: no controller; trying again");
    replies[kJobPath] = {404, R"({"errors":["Job not found"]})"};
    run(29, 8);
    replies = {{"PUT", {409, R"({"errors":["Another update is in progress"]})"}}};
    run(10, 8);
    EXPECT_EQ(said.back(), "8 segments: will scale up from 1 to 8 if that lasts 10 s");
    run(5, 8);
    EXPECT_EQ(said.back(), "cannot use Flink: Flink answers with 409: Another update is in progress; trying again");
    replies.clear();
    run(1, 8);
    EXPECT_EQ(upper(), 8);
}

TEST_F(FlinkFollower, EndsWithTheJobOrTheStream) {
    run(500, 0);
    EXPECT_TRUE(puts.empty());
    EXPECT_FALSE(watch(1, Error{ErrorCode::kNotFound, "no stream"}));
    replies[kJobPath] = {404, R"({"errors":["Job not found"]})"};
    EXPECT_EQ(failure(31), "job " + kJobId + " is gone");
    EXPECT_EQ(failure(1), "Flink has no job " + kJobId);
    replies.clear();
    state = "CANCELED";
    EXPECT_EQ(failure(1), "job " + kJobId + " was cancelled");
    state = "FINISHED";
    const Result<bool> going = watch(1, std::size_t{1});
    EXPECT_TRUE(going && !*going);
}

TEST_F(FlinkFollower, EndsWhenFlinkLeavesAfterASeal) {
    run(5, 0);
    away = true;
    run(29, 0);
    const Result<bool> going = watch(1, std::size_t{0});
    EXPECT_TRUE(going && !*going);
    EXPECT_EQ(said.back(), "the stream is sealed and Flink has not answered for 30 s; nothing is left to follow");
}

TEST_F(FlinkFollower, RefusesWhatItCannotFollow) {
    away = true;
    EXPECT_TRUE(failure(11).starts_with("cannot use Flink: refused"));
    away = false;
    replies[kJobPath + "/resource-requirements"] = {500, R"({"errors":["java.lang.UnsupportedOperationException"]})"};
    EXPECT_NE(failure(1).find("'jobmanager.scheduler: adaptive'"), std::string::npos);
    replies = {{kJobPath, {200, "<html>"}}};
    EXPECT_NE(failure(1).find("is not that of Flink's REST API"), std::string::npos);
    replies = {{"PUT", {400, R"({"errors":["too \u001b[1mhigh\n\tat Main"]})"}}};
    EXPECT_EQ(failure(11), "Flink answers with 400: too  [1mhigh");
}

TEST_F(FlinkFollower, FindsTheOnlyJob) {
    options.job.clear();
    other_state = "RUNNING";
    EXPECT_TRUE(failure(1).starts_with("Flink runs 2 jobs; choose one with --job"));
    other_state = "CANCELED";
    run(1, 1);
    EXPECT_EQ(said.front(), "following job " + kJobId);
}

TEST_F(FlinkFollower, SendsOnlyValidBoundsAfterDamagedReplies) {
    options = {.job = "", .most = 8, .up_after_seconds = 0, .down_after_seconds = 0};
    std::mt19937 random{1};
    const std::vector<std::string> values{"null", "-1", "1e300", "[]", "{}", "\"x\"", "99999999999999999999", "true"};
    damage = [&](std::string& text) {
        const std::size_t colon = text.find(':', random() % (text.size() * 4));
        if (colon == text.npos) return;
        text.replace(colon + 1, text.find_first_of(",}", colon) - colon - 1, values[random() % values.size()]);
    };
    for (int round = 0; round < 2000; ++round) {
        if (!watch(1, std::size_t{1 + random() % 20})) follower.reset();
        ASSERT_TRUE(upper() >= 1 && upper() <= 8 && vertices[1].upper == 1);
    }
    EXPECT_GT(puts.size(), 100u);
}

}  // namespace
}  // namespace millrace::cli::flink
