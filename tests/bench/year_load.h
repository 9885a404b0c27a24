// SPDX-License-Identifier: Apache-2.0
//
// The clients of the benchmark of a year: slow streams that keep everything, a fast stream with retention that scales
// daily, a kept stream that scales more often, short-lived writers, transactions, reader groups, and a topic with
// short-lived producers and a Kafka group. Any failure ends the program. Thread rule: the world's thread. Lifetime: it
// lives until the process exits.
#pragma once

#include <memory>
#include <vector>

#include "client/group/group_admin.h"
#include "client/streams/stream_admin.h"
#include "client/transaction/transaction_core.h"
#include "tests/endtoend/sim/sim_nodes.h"

namespace millrace::bench {

class YearLoad {
public:
    YearLoad(sim::World& world, testing::SimNodes& nodes, int slow_streams);

    // Gives each stream its events for one window.
    void window() {
        must([this] { return write_window(); });
    }
    // Scales the fast and the kept stream, and makes and deletes a stream and a group.
    void new_day(int day) {
        must([this, day] { return daily_work(day); });
    }
    // Waits until each slow stream has acknowledged one more event.
    void write_slow_streams() {
        must([this] { return write_slow(); });
    }
    // Reads one slow stream from its head, and checks that no event is missing.
    void read_slow_stream() {
        must([this] { return read_slow(); });
    }
    // Reads the kept stream from its head, and checks that no event is missing.
    void read_kept_stream() {
        must([this] { return read_kept(); });
    }
    // Whether the path belongs to the epochs of the kept stream.
    static bool is_kept_history(const std::string& path) { return path.find("/+kept/") != std::string::npos; }
    int kept_scales() const { return kept_scales_; }
    // The events that all streams keep, with their framing.
    std::int64_t live_bytes();

private:
    void must(UniqueFunction<Task<Result<void>>()> work);
    Task<Result<void>> set_up(int slow_streams);
    Task<Result<void>> write_window();
    Task<Result<void>> write_slow();
    Task<Result<void>> read_slow();
    Task<Result<void>> read_kept();
    // Reads this many events, and checks that their numbers count up from 0.
    Task<Result<void>> read_numbers(StreamName stream, std::int64_t events);
    Task<Result<void>> scale_kept();
    Task<Result<void>> write_once(StreamName stream, std::int64_t number = 0);
    Task<Result<void>> transact(bool commits);
    Task<Result<void>> read_in_group(GroupName group, int events);
    Task<Result<void>> use_topic();
    Task<Result<void>> daily_work(int day);

    sim::World& world_;
    const testing::SimNodes& nodes_;
    sim::Node& host_;
    sim::SimRpc rpc_;
    client::ClientCore client_;
    client::StreamAdmin streams_{client_};
    client::group::GroupAdmin groups_{client_};
    std::vector<std::shared_ptr<client::WriterCore>> slow_;
    std::shared_ptr<client::WriterCore> fast_;
    std::int64_t slow_events_ = 0;  // in each stream
    int kept_scales_ = 0;
    std::int64_t topic_records_ = 0;
};

}  // namespace millrace::bench
