// SPDX-License-Identifier: Apache-2.0
//
// A fixture that runs retention rounds over streams whose growth the test controls.
#pragma once

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "common/telemetry/log.h"
#include "controller/testing/cluster.h"

namespace millrace::controller {

// Captures the log lines that contain `phrase` during its lifetime.
class LoggedLines {
public:
    explicit LoggedLines(std::string phrase) {
        log_line::set_log_observer([this, phrase](log_line::Level, std::string_view line) {
            if (line.find(phrase) != std::string_view::npos) lines.emplace_back(line);
        });
    }
    LoggedLines(const LoggedLines&) = delete;
    LoggedLines& operator=(const LoggedLines&) = delete;
    ~LoggedLines() { log_line::set_log_observer({}); }

    std::vector<std::string> lines;
};

class RetentionRounds : public testing::Test {
protected:
    RetentionRounds() { cluster_.make_scope("s"); }

    static pb::StreamConfig config(const StreamName& name, int segments, pb::RetentionPolicy::RetentionPolicyType type,
                                   std::int64_t least, std::int64_t most = 0) {
        pb::StreamConfig config = Cluster::config(name, segments);
        config.mutable_retentionpolicy()->set_retentiontype(type);
        config.mutable_retentionpolicy()->set_retentionparam(least);
        config.mutable_retentionpolicy()->set_retentionmax(most);
        return config;
    }
    void create(const pb::StreamConfig& config) {
        ASSERT_EQ(cluster_.ask(&service::Service::create_stream, config).status(), pb::CreateStreamStatus::SUCCESS);
    }
    segments::FakeSegments::Segment& segment(const StreamName& name, std::int64_t segment) {
        return cluster_.segments.segments.at(segment_name(name, SegmentId{segment}));
    }
    void write(const StreamName& name, std::int64_t to, std::int64_t bytes) { segment(name, to).length += bytes; }
    // Runs a round and waits for the truncations that it starts.
    void round() {
        cluster_.retain();
        ASSERT_TRUE(cluster_.settle());
    }
    int cuts(const StreamName& name) { return cluster_.retention_set(name)->cuts_size(); }

    Cluster cluster_;
};

}  // namespace millrace::controller
