// SPDX-License-Identifier: Apache-2.0
//
// Tests how the program loads settings, and the pages that are generated from the code.
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <regex>
#include <sstream>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "cli/command.h"
#include "cli/settings_options.h"
#include "common/telemetry/metrics.h"
#include "controller/server/controller.h"
#include "server/settings/server_settings.h"

namespace millrace::cli {
namespace {

struct Outcome {
    int code;
    std::string out;
    std::string err;
};

Outcome outcome_of(const std::vector<std::string>& arguments) {
    testing::internal::CaptureStderr();
    testing::internal::CaptureStdout();
    const int code = run(arguments);
    std::string out = testing::internal::GetCapturedStdout();
    return {code, std::move(out), testing::internal::GetCapturedStderr()};
}

class SettingsOfTheProgram : public testing::Test {
protected:
    ~SettingsOfTheProgram() override {
        for (const std::string& name : set_) ::unsetenv(name.c_str());
        for (const std::string& path : files_) std::remove(path.c_str());
    }
    void set(const std::string& name, const std::string& value) {
        ::setenv(name.c_str(), value.c_str(), 1);
        set_.push_back(name);
    }
    std::string file(const std::string& contents) {
        // Several builds may run their tests at once.
        const std::string path = testing::TempDir() + "/millrace-settings-" + std::to_string(::getpid()) + "-" +
                                 std::to_string(files_.size()) + ".conf";
        std::ofstream{path} << contents;
        files_.push_back(path);
        return path;
    }

private:
    std::vector<std::string> set_;
    std::vector<std::string> files_;
};

TEST_F(SettingsOfTheProgram, ComeFromFlagVariableAndFile) {
    set("MILLRACE_CACHE_BYTES", "1GiB");
    set("MILLRACE_HTTP_PORT", "1111");
    const std::string path = file("# all commands\ncache-bytes = 2GiB\ndata-dir = /var/x\ncontroller = host:7\n");
    const Outcome shown = outcome_of({"standalone", "--print-settings", "--config", path, "--http-port", "0"});
    ASSERT_EQ(shown.code, 0) << shown.err;
    EXPECT_TRUE(std::regex_search(shown.out, std::regex{"\ncache-bytes +1GiB +MILLRACE_CACHE_BYTES\n"})) << shown.out;
    EXPECT_TRUE(std::regex_search(shown.out, std::regex{"\nhttp-port +0 +flag\n"})) << shown.out;
    EXPECT_TRUE(std::regex_search(shown.out, std::regex{"\ndata-dir +/var/x +" + path + ":3\n"})) << shown.out;
    EXPECT_TRUE(std::regex_search(shown.out, std::regex{"\nlog-level +info +default\n"})) << shown.out;

    const Outcome all = outcome_of({"settings", "--config", path, "--output", "json"});
    ASSERT_EQ(all.code, 0) << all.err;
    EXPECT_NE(all.out.find("\"host:7\""), std::string::npos) << all.out;
    EXPECT_NE(all.out.find("\"MILLRACE_CACHE_BYTES\""), std::string::npos) << all.out;
}

TEST_F(SettingsOfTheProgram, WrongOnesAreNamedWhateverTheirSource) {
    const std::string path = file("cache-bytes = 2GiB\nlog-levle = debug\n");
    const Outcome in_file = outcome_of({"standalone", "--data-dir", "/x", "--config", path});
    EXPECT_EQ(in_file.code, 2);
    EXPECT_NE(in_file.err.find(path + ":2: unknown setting 'log-levle'. Did you mean 'log-level'?"), std::string::npos)
        << in_file.err;
    set("MILLRACE_TIMEOUT", "soon");
    const Outcome variable = outcome_of({"scope", "list"});
    EXPECT_EQ(variable.code, 2);
    EXPECT_NE(variable.err.find("MILLRACE_TIMEOUT=soon: it should be a number of seconds"), std::string::npos)
        << variable.err;
    EXPECT_EQ(outcome_of({"version"}).code, 0) << "needs no settings";
}

TEST_F(SettingsOfTheProgram, UnknownVariablesAreErrorsAndServiceLinksAreNot) {
    set("MILLRACE_CONTROLLER_SERVICE_HOST", "10.0.0.1");
    set("MILLRACE_CONTROLLER_PORT", "tcp://10.0.0.1:9090");
    set("MILLRACE_PORT_9090_TCP_ADDR", "10.0.0.1");
    EXPECT_EQ(outcome_of({"settings"}).code, 0);
    set("MILLRACE_CONTROLER", "x");
    const Outcome unknown = outcome_of({"settings"});
    EXPECT_EQ(unknown.code, 2);
    EXPECT_NE(unknown.err.find("Did you mean 'MILLRACE_CONTROLLER'?"), std::string::npos) << unknown.err;
    // The error message refers the user to this command.
    EXPECT_EQ(outcome_of({"settings", "--markdown"}).code, 0);
}

TEST_F(SettingsOfTheProgram, BecomeTheOptionsOfTheStore) {
    CommandLine line;
    line.flags = {{"data-dir", "/d"},
                  {"segmentstore-port", "5"},
                  {"cache-bytes", "9MiB"},
                  {"connections-max", "77"},
                  {"write-stall-timeout-seconds", "90"},
                  {"journal-batch-bytes-max", "1MiB"},
                  {"keyvalue-cache-bytes", "3MiB"}};
    server::ServerSettings settings;
    ASSERT_TRUE(load_settings(line, settings).ok());
    const segmentstore::SegmentStoreOptions options = settings.segment_store();
    EXPECT_EQ(options.data_directory, "/d");
    EXPECT_EQ(options.ports.at(0).listen, (Endpoint{"127.0.0.1", 5}));
    EXPECT_EQ(options.cache_bytes, 9u << 20);
    EXPECT_EQ(options.connections_max, 77u);
    EXPECT_EQ(options.stall_limit, std::chrono::seconds{90});
    EXPECT_EQ(options.journal.batch_bytes_max, 1u << 20);
    EXPECT_EQ(settings.engine().cache_bytes, 3u << 20);
}

std::string contents_of(const std::string& path) {
    std::ifstream file{path};
    std::stringstream text;
    text << file.rdbuf();
    return text.str();
}

TEST(GeneratedPages, AreThoseOfTheTree) {
    const std::string docs = MILLRACE_DOCS;
    EXPECT_EQ(outcome_of({"settings", "--markdown"}).out, contents_of(docs + "/settings.md"))
        << "run: millrace settings --markdown > docs/settings.md";
    EXPECT_EQ(outcome_of({"metrics", "--markdown"}).out, contents_of(docs + "/metrics.md"))
        << "run: millrace metrics --markdown > docs/metrics.md";
}

TEST(Metrics, HaveNamesThatSayRoomAndUnit) {
    ASSERT_EQ(outcome_of({"metrics"}).code, 0);
    // Dashboards expect the version under the name that Prometheus' own programs use.
    const std::regex name{
        "millrace_build_info|millrace_[a-z]+_[a-z0-9_]+_(seconds|bytes|count|events|records|offset|ratio|state|total)"};
    for (const telemetry::MetricAbout& metric : telemetry::all_metrics()) {
        EXPECT_FALSE(metric.help.empty()) << metric.name;
        EXPECT_EQ(metric.help.find('|'), std::string::npos) << metric.name;
        EXPECT_EQ(metric.type == "counter", metric.name.ends_with("_total")) << metric.name;
        if (!metric.name.starts_with("process_")) EXPECT_TRUE(std::regex_match(metric.name, name)) << metric.name;
    }
}

}  // namespace
}  // namespace millrace::cli
