// SPDX-License-Identifier: Apache-2.0
//
// A starting node waits for ZooKeeper for as long as it takes.
#pragma once

#include <chrono>
#include <memory>

#include "common/base/result.h"
#include "common/metadata/sessions.h"
#include "common/runtime/runtime.h"

namespace millrace::cli {

// Runs `attempt` in the current session. Retries if the session ends or ZooKeeper does not answer.
template <class T, class Attempt>
Task<Result<T>> insist(Runtime runtime, metadata::Sessions& sessions, Attempt attempt) {
    for (;;) {
        const std::shared_ptr<metadata::MetadataStore> session = sessions.current();
        Result<T> done = co_await attempt(*session);
        if (done) co_return done;
        const Error& error = done.error();
        const bool again =
            error.is(ErrorCode::kUnavailable) || error.is(ErrorCode::kClosed) || error.is(ErrorCode::kTimedOut);
        if (!again) co_return done;
        if (session->state() != metadata::SessionState::kExpired) {
            co_await sleep_for(runtime.clock, std::chrono::milliseconds{200});
            continue;
        }
        const auto next = co_await sessions.after(session, Deadline::never());
        if (!next) co_return Error{ErrorCode::kClosed, "the node stops"};
    }
}

}  // namespace millrace::cli
