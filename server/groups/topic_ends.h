// SPDX-License-Identifier: Apache-2.0
//
// Finds the ends of all partitions of many topics, with one call to each node, to measure the lag of groups.
// Thread rule: the main loop. Once load() has completed, any loop may call find().
#pragma once

#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "server/groups/local_groups.h"

namespace millrace::kafka::group_service {

class TopicEnds {
public:
    // The scope, the topic's name, and its id or 0 for any.
    using Key = std::tuple<std::string, std::string, std::uint64_t>;
    struct Found {
        // Returns -1 if the end is unknown, and so does lag().
        std::int64_t end(std::int32_t index) const;
        std::int64_t lag(std::int32_t index, std::int64_t offset) const;

        bool is_deleted = false;  // for a key with an id, by the metadata store's word, and never by a cache's
        std::vector<records::KafkaGroups::Ends> partitions;
    };

    TopicEnds(Shared& shared, LocalGroups& local) : shared_{shared}, local_{local} {}

    void want(Key key) { topics_.try_emplace(std::move(key)); }
    Task<void> load(Deadline deadline);
    const Found& find(const Key& key) const;

    // Answers FIND_ENDS.
    Task<records::KafkaGroups> of_this_node(const records::KafkaGroupsRequest& request);

private:
    struct Question;

    Task<void> ask(const ClusterMap& cluster, Question& question, Deadline deadline);
    Task<Result<void>> describe(const Key& key, Deadline deadline);

    Shared& shared_;
    LocalGroups& local_;
    std::map<Key, Found> topics_;
    const Found unknown_{};
};

}  // namespace millrace::kafka::group_service
