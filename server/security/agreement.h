// SPDX-License-Identifier: Apache-2.0
//
// Finds nodes whose security settings or secrets do not fit this node's. Such nodes cannot call each other, which would
// otherwise show only as time-outs. Each protected node publishes its certificate and an expired token in ZooKeeper
// (docs/formats/zookeeper.md), and the others verify both. This explains mistakes; it grants nothing.
// Thread rule: the shard's executor. Lifetime: close() must have completed before destruction, and after the sessions
// have closed.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>

#include "common/metadata/sessions.h"

namespace millrace::server {

class Security;

class Agreement {
public:
    Agreement(Runtime runtime, metadata::Sessions& sessions, const Security& security)
        : runtime_{runtime}, sessions_{sessions}, security_{security} {}

    // Compares this node, whose number is 0 if it has none yet, with the running ones. A node that was killed counts as
    // running until its session expires, so a difference must outlast `session_time`.
    // Errors: kFailedPrecondition names the node and the difference; kClosed.
    Task<Result<void>> check(std::uint32_t node, std::chrono::nanoseconds session_time);
    // Publishes this node's record, and from then on keeps it and trouble() up to date.
    Task<void> start(std::uint32_t node);
    Task<void> close();

    // Empty if all nodes fit.
    const std::string& trouble() const { return trouble_; }

private:
    // Returns the first difference, or an empty text.
    Task<Result<std::string>> compare(metadata::MetadataStore& session);
    std::string difference(const std::string& record) const;
    Task<void> publish();
    Task<void> keep();

    const Runtime runtime_;
    metadata::Sessions& sessions_;
    const Security& security_;
    std::uint32_t node_ = 0;
    std::shared_ptr<metadata::MetadataStore> published_in_;
    std::string published_;
    MonotonicTime republish_at_;
    std::string trouble_;
    Signal closing_;
    Gate gate_;
};

}  // namespace millrace::server
