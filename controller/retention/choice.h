// SPDX-License-Identifier: Apache-2.0
//
// Chooses the cut at which a stream's retention policy and its subscribers let it be truncated now.
// Thread rule: one executor. Lifetime: one visit of a stream; the references outlive it.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "common/base/recent.h"
#include "controller/retention/cut_finder.h"

namespace millrace::controller::retention {

// The bytes between a stream's head and its oldest recorded cut, by the two cuts. They never change, and counting them
// takes a call for each sealed segment.
using OldBytes = Recent<std::string, std::int64_t>;

// Counts the cuts that satisfy `is_true`. These cuts must form a prefix of the list.
Task<Result<std::size_t>> count_cuts(store::StreamStore& store, StreamName name, store::SharedStream stream,
                                     const std::vector<records::RetentionCutRecord>& cuts,
                                     std::function<bool(const stream::Cut&)> is_true);

struct Choice {
    struct Release {
        stream::ReaderGroupName group;
        records::StreamCutRecord cut;  // empty if the group has released nothing
    };
    struct Outcome {
        std::optional<stream::Cut> cut{};                   // lies beyond the head
        std::optional<stream::ReaderGroupName> kept_for{};  // this group holds the truncation back
    };

    store::StreamStore& store;
    CutFinder& finder;
    OldBytes& old_bytes;
    const StreamName& name;
    const store::SharedStream& stream;
    const stream::RetentionPolicy& policy;
    const stream::Cut& head;
    const std::vector<records::RetentionCutRecord>& cuts;  // all are at or after the head; at least one
    const std::vector<stream::CutMark>& marks;             // of those cuts
    const stream::CutMark& end;
    const records::StreamCutRecord& tail;  // only a size policy needs it

    Task<Result<Outcome>> run(std::vector<Release> releases);

private:
    // Returns a recorded cut, or the head for none.
    Task<Result<stream::Cut>> recorded(std::optional<std::size_t> index);
    Task<Result<stream::Cut>> for_maximum();
    // Returns a cut that leaves `bytes` or a little more. With `is_maximum`, it leaves a little less if it can.
    Task<Result<stream::Cut>> by_size(std::int64_t bytes, bool is_maximum);
    Outcome outcome(stream::Cut cut) const;
};

}  // namespace millrace::controller::retention
