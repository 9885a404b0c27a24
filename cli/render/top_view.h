// SPDX-License-Identifier: Apache-2.0
//
// Draws one picture of `millrace top`: the nodes, the busiest streams, and the reader groups with the most lag.
// Pure; any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "common/base/result.h"
#include "common/cluster/status.h"
#include "common/load/rates.h"
#include "millrace/reader_group.h"
#include "proto/records/kafka_groups.pb.h"
#include "server/os/wall_time.h"

namespace millrace::cli {

struct GroupLag {
    std::size_t readers = 0;
    std::int64_t unread_bytes = 0;
    bool is_unknown = false;  // a stream of the group was deleted, so unread_bytes counts only the others
};

// Each part has its own error, because a user may be allowed to see only some of them.
struct TopView {
    Instant time{};
    Result<cluster::Status> status = cluster::Status{};
    Result<cluster::Rates> rates = cluster::Rates{};
    std::map<GroupName, GroupLag> groups{};
    bool groups_complete = false;  // whether every group has been asked at least once
    std::optional<Error> groups_error{};
    records::KafkaGroups kafka_groups{};  // sorted by lag
};

struct TopFrame {
    std::size_t rows = 0;  // the most streams, and the most groups
    // The size of a terminal. The picture drops rows and cuts lines to fit.
    std::size_t columns = SIZE_MAX;
    std::size_t lines = SIZE_MAX;
    bool is_terminal = false;  // shows bytes as the console does; a script may rely on the other form
};

// Every line ends with a newline. The text has no other control characters, whatever the server sends.
std::string draw_top(const TopView& view, const TopFrame& frame);
std::string top_as_json(const TopView& view, std::size_t rows);

}  // namespace millrace::cli
