// SPDX-License-Identifier: Apache-2.0
#include "common/http/health.h"

#include <gtest/gtest.h>

#include "common/http/probe_pages.h"

namespace millrace::telemetry {
namespace {

TEST(Health, GoesThroughItsStates) {
    Health health;
    EXPECT_EQ(health.response().status, 503);
    EXPECT_EQ(health.response().body, "{\"status\":\"starting\"}\n");
    health.serving();
    EXPECT_EQ(health.response().status, 200);
    EXPECT_EQ(health.response().body, "{\"status\":\"serving\"}\n");
    health.degraded("segment store", "the disk is full");
    health.degraded("controller", "slow");
    EXPECT_EQ(health.response().status, 200);
    EXPECT_EQ(health.response().body,
              "{\"status\":\"degraded\",\"reasons\":[\"controller: slow\",\"segment store: the disk is full\"]}\n");
    health.degraded("controller", "");
    health.degraded("segment store", "");
    EXPECT_EQ(health.state(), HealthState::kServing);
    health.stopping();
    EXPECT_EQ(health.response().status, 503);
    EXPECT_EQ(health.response().body, "{\"status\":\"stopping\"}\n");
}

TEST(Health, FailedIsForGoodAndSaysWhy) {
    Health health;
    health.serving();
    health.failed("journal", "write of \"a\\b\"\n failed");
    health.failed("journal", "later");
    health.serving();
    EXPECT_EQ(health.response().status, 503);
    EXPECT_EQ(health.response().body,
              "{\"status\":\"failed\",\"reasons\":[\"journal: write of \\\"a\\\\b\\\"\\n failed\"]}\n");
}

TEST(Health, IsJsonWhateverTheNamesOfFilesAre) {
    Health health;
    health.serving();
    health.degraded("long-term storage", "'/srv/d\xe9p\xf4t' is full");  // Latin-1
    EXPECT_EQ(health.response().body,
              "{\"status\":\"degraded\",\"reasons\":[\"long-term storage: '/srv/d\uFFFDp\uFFFDt' is full\"]}\n");
}

TEST(ProbePages, AnswerAsPravegasServersDo) {
    Health health;
    std::map<std::string, HttpServer::Handler> pages;
    add_probe_pages(pages, [&health]() -> const Health& { return health; });
    const auto expect = [&pages](const char* status, bool ready, bool alive, const std::string& details) {
        const auto page = [&pages](const char* path) {
            const HttpResponse response = pages.at(path)();
            EXPECT_EQ(response.content_type, "application/json");
            return std::pair{response.status, response.body};
        };
        const auto verdict = [](bool good) {
            return std::pair<int, std::string>{good ? 200 : 503, good ? "true" : "false"};
        };
        const auto text = [](bool good) { return std::string{good ? "true" : "false"}; };
        EXPECT_EQ(page("/v1/health/liveness"), verdict(alive)) << status;
        EXPECT_EQ(page("/v1/health/readiness"), verdict(ready)) << status;
        EXPECT_EQ(page("/v1/health/status"), (std::pair{200, '"' + std::string{status} + '"'}));
        EXPECT_EQ(page("/v1/health/details"), (std::pair{200, details}));
        EXPECT_EQ(
            page("/v1/health"),
            (std::pair{200, R"({"name":"","status":")" + std::string{status} + R"(","readiness":)" + text(ready) +
                                R"(,"liveness":)" + text(alive) + R"(,"details":)" + details + R"(,"children":{}})"}));
        EXPECT_EQ(pages.at("/ping")().status, 200);
        EXPECT_EQ(pages.at("/ping")().body, "");
    };
    expect("STARTING", false, true, "{}");  // a process that replays its journal must count as live
    health.serving();
    expect("UP", true, true, "{}");
    health.degraded("segment store", "no room for \"a\xff\"");
    expect("UP", true, true, "{\"segment store\":\"no room for \\\"a\xef\xbf\xbd\\\"\"}");
    health.degraded("segment store", "");
    health.stopping();
    expect("DOWN", false, true, "{}");
    health.failed("journal", "gone");
    expect("FAILED", false, false, R"({"journal":"gone"})");
}

}  // namespace
}  // namespace millrace::telemetry
