// SPDX-License-Identifier: Apache-2.0
//
// The loop in which calls load a stream, decide, and store the result.
#include "controller/service/decisions.h"
#include "controller/service/service.h"

namespace millrace::controller::service {

Task<Result<bool>> Service::change_stream(StreamName name, Deadline deadline, Decide decide, int attempts) {
    std::optional<Error> last;
    for (int attempt = 0; attempt < attempts; ++attempt) {
        Result<store::StoredStream> stream = co_await store_.load(name);
        if (!stream && !stream.error().is(ErrorCode::kNotFound)) co_return std::move(stream).error();
        MR_CO_TRY(Decision next, co_await decide(stream));
        if (next.record) {
            const Result<void> stored =
                co_await store_.update(name, std::move(*stream), std::move(*next.record), next.intent);
            if (!stored) {
                MR_CO_TRY(next, Decision::after(stored.error()));
            }
        }
        if (next.on_stored) next.on_stored();
        if (next.waits) MR_CO_TRY_VOID(co_await engine_.settled(name, deadline));
        if (!next.repeats) co_return next.record.has_value();
        if (next.lost) last = std::move(next.lost);
    }
    co_return gave_up(name, last);
}

}  // namespace millrace::controller::service
