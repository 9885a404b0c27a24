// SPDX-License-Identifier: Apache-2.0
#include "controller/workflow/engine.h"

#include <chrono>

#include "common/telemetry/log.h"

namespace millrace::controller::workflow {

Engine::Engine(Runtime runtime, store::StreamStore& store, segments::Segments& segments,
               std::uint64_t epochs_before_head)
    : store_{store},
      steps_{runtime, store, segments, epochs_before_head},
      jobs_{runtime,
            {"the change of stream", Backoff{std::chrono::milliseconds{50}, std::chrono::seconds{2}, 0.5}, "stream"},
            [this](std::string text) { return step(std::move(text)); }} {}

Task<Result<Jobs::Next>> Engine::step(std::string text) {
    const std::size_t slash = text.find('/');
    const StreamName name{text.substr(0, slash), text.substr(slash + 1)};
    MR_CO_TRY(const Progress progress, co_await steps_.next(name));
    Jobs::Next next{progress.done};
    if (progress.after) next.after = progress.after->to_string();
    co_return next;
}

Task<Result<void>> Engine::resume() {
    MR_CO_TRY(const std::vector<StreamName> streams, co_await store_.unfinished());
    for (const StreamName& name : streams) {
        if (!jobs_.running(name.to_string())) MR_LOG_INFO("workflow resumed", {"stream", name.to_string()});
        kick(name);
    }
    co_return ok();
}

Task<Result<void>> Engine::settled(StreamName name, Deadline deadline) {
    if (jobs_.stopped()) co_return Error{ErrorCode::kClosed, "closing"};
    const Result<void> finished = co_await jobs_.finish(name.to_string(), deadline);
    if (!jobs_.stopped()) co_return finished;
    co_return Error{
        ErrorCode::kClosed,
        "the controller is shutting down; the change of stream '" + name.to_string() + "' continues after the restart",
        Fate::kUnknown};
}

}  // namespace millrace::controller::workflow
