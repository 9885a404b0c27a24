// SPDX-License-Identifier: Apache-2.0
//
// A subscriber is a reader group whose unread events retention must keep (retentionType MANUAL or AUTOMATIC).
// RetentionSetRecord holds its progress. Values; any thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "common/metadata/metadata_store.h"
#include "controller/stream/companions.h"
#include "proto/records/controller.pb.h"

namespace millrace::controller::store {

struct Subscriber {
    stream::ReaderGroupName name;
    std::string id;
    std::int64_t generation = 0;
    metadata::ChangeId created;

    // Whether this group reported `read` in its current generation.
    bool said(const records::SubscriberCutRecord& read) const {
        return read.group() == created.number() && read.generation() == generation;
    }
};

struct Subscription {
    std::shared_ptr<const Subscriber> by;
    records::StreamCutRecord from;  // where the group starts; empty means the start of the stream
};

// Extends a change of a group's record with the operations that update the subscriber list. They also change the list's
// root, so a decision based on the old record fails its version check.
void follow_subscription(std::vector<metadata::Operation>& operations, const stream::ReaderGroupName& group,
                         bool was_listed, bool listed);

// The subscribers of all streams.
struct Subscribers {
    // Changes whenever any subscriber changes.
    metadata::Version version;
    std::map<StreamName, std::vector<Subscription>> by_stream;

    const std::vector<Subscription>& of(const StreamName& stream) const {
        static const std::vector<Subscription> kNone;
        const auto found = by_stream.find(stream);
        return found == by_stream.end() ? kNone : found->second;
    }
};

// Returns the set's subscriber cuts that belong to current subscriptions.
std::vector<records::SubscriberCutRecord> present_readers(const records::RetentionSetRecord& set,
                                                          const std::vector<Subscription>& subscriptions);

}  // namespace millrace::controller::store
