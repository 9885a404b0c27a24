// SPDX-License-Identifier: Apache-2.0
//
// A starting node waits for ZooKeeper for as long as it takes.
#pragma once

#include <chrono>
#include <memory>

#include "common/base/result.h"
#include "common/base/transient.h"
#include "common/metadata/sessions.h"
#include "common/runtime/runtime.h"

namespace millrace::server {

// Runs `attempt` in the current session. Retries if the session ends or ZooKeeper does not answer.
// kClosed: the sessions were closed, or `*stop` became true.
template <class T, class Attempt>
Task<Result<T>> retry_until_answered(Runtime runtime, metadata::Sessions& sessions, Attempt attempt,
                                     const bool* stop = nullptr) {
    constexpr std::chrono::milliseconds kPause{200};
    while (stop == nullptr || !*stop) {
        const std::shared_ptr<metadata::MetadataStore> session = sessions.current();
        Result<T> done = co_await attempt(*session);
        if (done || !is_transient(done.error())) co_return done;
        if (session->state() != metadata::SessionState::kExpired) {
            co_await sleep_for(runtime.clock, kPause);
            continue;
        }
        const Deadline pause = stop != nullptr ? Deadline::after(runtime.clock, kPause) : Deadline::never();
        const auto next = co_await sessions.after(session, pause);
        if (!next && !pause.passed(runtime.clock)) break;
    }
    co_return Error{ErrorCode::kClosed, "the node stops"};
}

}  // namespace millrace::server
