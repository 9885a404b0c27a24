// SPDX-License-Identifier: Apache-2.0
//
// Works out what a user's truncation of a topic at a stream cut means in offsets (docs/formats/topic-cuts.md).
// Thread rule: one executor. Lifetime: the references outlive the calls.
#pragma once

#include "controller/retention/partition_cuts.h"
#include "proto/records/topic_calls.pb.h"

namespace millrace::controller::retention {

struct UserCut {
    std::vector<PartitionCuts::Within> partitions;
    bool is_tail = false;

    // `meaning` says whether the cut stands for the tail or a time. REQUIRES: `topic` is loaded.
    static Task<Result<UserCut>> find(PartitionCuts& topic, const stream::Cut& cut,
                                      records::TopicRequest::Cut meaning = {});

    // By partition, the number of offsets that Kafka's consumers lose from the first remaining event on.
    Task<Result<std::vector<std::int64_t>>> excess(PartitionCuts& topic, const stream::Cut& cut) const;
    // Gives the record the intent. The head stays before cleaned records that remain, so that a repeat fails again.
    Task<Result<void>> plan(PartitionCuts& topic, const stream::Cut& cut, records::StreamRecord& record) const;
    // kFailedPrecondition if cleaned records before the cut may remain.
    Result<void> check_complete() const;
};

}  // namespace millrace::controller::retention
