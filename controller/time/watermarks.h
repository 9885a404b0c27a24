// SPDX-License-Identifier: Apache-2.0
//
// Writes one watermark per period for each stream whose writers report event time (docs/use/time.md).
// Thread rule: one executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "controller/segments/segments.h"
#include "controller/store/cuts.h"
#include "controller/time/watermark.h"
#include "controller/time/watermark_metrics.h"
#include "controller/workflow/share.h"

namespace millrace::controller::time {

class Watermarks {
public:
    // A store stalls appends while its disk is full. Watermarks therefore use separate connections, so that they cannot
    // delay a truncation.
    using Connect = std::function<std::unique_ptr<segments::Segments>()>;

    Watermarks(Runtime runtime, store::StreamStore& store, Connect connect,
               const workflow::Share& share = workflow::Share::everything())
        : runtime_{runtime}, store_{store}, share_{share}, connect_{std::move(connect)} {}

    void start(std::chrono::nanoseconds period);
    Task<void> close();

private:
    Task<Result<void>> round();
    Task<Result<void>> advance_all(std::vector<StreamName> streams);
    Task<Result<void>> advance(StreamName name);
    Task<Result<void>> write_next(StreamName name, store::SharedStream stream,
                                  std::vector<store::StoredWriter> writers);
    // How long the writer has gone without reporting a new time beyond the last watermark.
    std::chrono::milliseconds silence_of(const store::StoredWriter& writer, bool is_ahead);

    struct Progress {
        std::int64_t time = 0;
        MonotonicTime since;
        MonotonicTime seen;
    };

    const Runtime runtime_;
    store::StreamStore& store_;
    const workflow::Share& share_;
    const Connect connect_;
    std::shared_ptr<segments::Segments> segments_;  // set only during a round
    WatermarkMetrics metrics_;
    std::chrono::milliseconds default_timeout_{};
    std::map<std::string, Progress> progress_;  // keyed by the path of the writer's record
    Signal closing_;
    Gate gate_;
};

}  // namespace millrace::controller::time
