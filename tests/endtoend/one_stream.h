// SPDX-License-Identifier: Apache-2.0
//
// A test fixture: a server in this process, a client, and a stream with one segment.
#pragma once

#include <gtest/gtest.h>

#include "millrace/client.h"
#include "tests/endtoend/local_cluster.h"

namespace millrace::testing {

class OneStream : public ::testing::Test {
protected:
    static constexpr std::chrono::seconds kMaxWait{120};

    OneStream() {
        cluster_.start();
        client_ = Client::create({.controller = cluster_.controller(), .connect_timeout = kMaxWait}).value();
        streams().create_scope(stream_.scope).value();
        streams().create_stream(stream_, {}).value();
    }

    StreamManager& streams() { return client_->streams(); }

    void recreate(const StreamConfig& config = {}) {
        streams().seal(stream_).value();
        streams().remove(stream_).value();
        streams().create_stream(stream_, config).value();
    }

    template <class T>
    static ::testing::AssertionResult fails(const Result<T>& result, ErrorCode code) {
        if (!result && result.error().is(code)) return ::testing::AssertionSuccess();
        return ::testing::AssertionFailure() << (result ? "it succeeded" : result.error().to_string());
    }

    const StreamName stream_{"my-scope", "my-stream"};
    LocalCluster cluster_;
    std::unique_ptr<Client> client_;
};

}  // namespace millrace::testing
