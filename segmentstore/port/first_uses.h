// SPDX-License-Identifier: Apache-2.0
//
// Creates the segment of a transaction when a client first uses it (docs/formats/transactions.md). The transaction's
// coordinator must allow that, because a commit or an abort visits only the segments that it knows about.
// Thread rule: one loop. Lifetime: outlives its calls.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "common/runtime/batcher.h"
#include "segmentstore/port/deleted_names.h"
#include "segmentstore/store/container_directory.h"
#include "segmentstore/store/throttle.h"

namespace millrace::segmentstore {

inline constexpr const char* kNoCoordinatorMessage = "no controller has confirmed that the transaction is open";
inline constexpr const char* kTooManyFirstUsesMessage = "the store is busy with too many transactions";

class FirstUses {
public:
    static constexpr std::size_t kQuestionSegmentsMax = 1024;
    static constexpr std::size_t kWaitingMax = 65'536;

    // See SegmentStoreOptions::ask_coordinator. Without it, no segment is a candidate.
    using Ask = std::function<Task<Result<std::vector<bool>>>(StreamName, std::vector<std::string>)>;

    FirstUses(Clock& clock, const ContainerDirectory& containers, const Throttle& throttle, Ask ask)
        : clock_{clock}, containers_{containers}, throttle_{throttle}, ask_{std::move(ask)} {}

    // Whether a missing segment of this name may belong to an open transaction.
    bool is_candidate(std::string_view segment) const;
    // Returns false if the transaction is not open. After true, the segment exists, but may not be durable yet.
    // After an error the client should try again; kNoSpace means that the disk is full.
    // REQUIRES: is_candidate(), and `container` is the segment's.
    Task<Result<bool>> create(ContainerHandle container, std::string segment);
    // Call this when a controller merges or deletes a segment, even a missing one. It overrules a permission that is
    // still on its way.
    void finish(std::string_view segment);

private:
    struct Questions {
        Questions(Clock& clock, Batcher<std::string, bool>::Send send)
            : batcher{clock, kQuestionSegmentsMax, std::move(send)} {}

        Batcher<std::string, bool> batcher;
        std::size_t waiting = 0;
    };

    Task<Result<bool>> ask(std::string segment);

    Clock& clock_;
    const ContainerDirectory& containers_;
    const Throttle& throttle_;
    const Ask ask_;
    std::map<StreamName, Questions> questions_;
    std::size_t waiting_ = 0;
    DeletedNames finished_;
    std::uint64_t finishes_ = 0;
};

}  // namespace millrace::segmentstore
