// SPDX-License-Identifier: Apache-2.0
//
// The mirror's calls to the target's controller about topics. Each is safe to repeat, and beside another mirror.
// Thread rule: the target's executor.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "cli/mirror/kafka/partition_copies.h"
#include "cli/mirror/kafka/source_cluster.h"
#include "proto/controller/methods.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::mirror {

class TargetTopics {
public:
    struct Shape {
        bool is_finished = false;  // it was a copy of this source, and is an ordinary topic now
        std::uint64_t id = 0;
        std::vector<SegmentId> partitions{};  // empty if it was finished while the mirror followed it
        std::vector<std::int64_t> ends{};     // only in a dry run
        records::Copy copy{};
        bool has_other_hash = false;
    };

    TargetTopics(client::ClientCore& target, std::string scope, bool is_dry_run)
        : target_{target}, scope_{std::move(scope)}, is_dry_run_{is_dry_run} {}

    // Returns the wanted topics that are unfinished copies.
    Task<Result<std::vector<std::string>>> list_copies(std::function<bool(const std::string&)> is_wanted);
    // Creates the copy if need be, and gives it these partitions and settings. An error that is not worth a retry is
    // the cause for which the copy stops. A dry run returns the copy as it is, or the id 0.
    Task<Result<Shape>> adjust(const TopicCopy& topic, SourceTopic source, SourceConfig config);
    // Tells the controller of the starts that the stores have raised, so that the stream's head follows.
    Task<Result<void>> move_head(TopicCopy& topic);

private:
    records::TopicRequest request_for(const TopicCopy& topic) const;
    Task<Result<records::Topic>> call(const proto::TopicCall& method, records::TopicRequest request);
    Task<Result<void>> create(records::TopicRequest request);

    client::ClientCore& target_;
    const std::string scope_;
    const bool is_dry_run_;
};

}  // namespace millrace::mirror
