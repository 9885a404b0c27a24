// SPDX-License-Identifier: Apache-2.0
//
// The loop in which calls load a stream, decide, and store the result.
#include "common/runtime/mutant.h"
#include "controller/service/decisions.h"
#include "controller/service/service.h"

namespace millrace::controller::service {

Task<Result<bool>> Service::change_stream(StreamName name, Once once, Deadline deadline, Decide decide, int attempts) {
    std::optional<Error> last;
    for (int attempt = 0; attempt < attempts; ++attempt) {
        Result<store::StoredStream> stream = co_await store_.load(name);
        if (!stream && !stream.error().is(ErrorCode::kNotFound)) co_return std::move(stream).error();
        if (stream && proto::is_after(stream->created.number(), once.ticket))
            stream = Error{ErrorCode::kNotFound, "no stream '" + name.to_string() + "'"};
        bool is_repeat = false;
        if (stream && !MR_MUTANT("controller.change_ignores_tickets")) {
            MR_CO_TRY(is_repeat, proto::is_repeat(stream->record.tickets(), once.ticket));
        }
        if (is_repeat && !once.resumes) {
            if (busy(stream->record)) MR_CO_TRY_VOID(co_await engine_.settled(name, deadline));
            if (once.answer_repeat) once.answer_repeat(stream->record);
            co_return false;
        }
        MR_CO_TRY(Decision next, co_await decide(stream));
        const bool changes = next.record.has_value();
        if (once.is_dry_run && (changes || next.is_in_force)) co_return false;
        if (next.is_in_force && once.ticket != 0 && !is_repeat) {
            next.record = stream->record;
            next.intent = Intent::kAsItIs;
        }
        if (next.record) {
            if (next.is_the_change) proto::note_ticket(*next.record->mutable_tickets(), once.ticket);
            const Result<void> stored =
                co_await store_.update(name, std::move(*stream), std::move(*next.record), next.intent);
            if (!stored) {
                MR_CO_TRY(next, Decision::after(stored.error()));
            }
        }
        if (next.on_stored) next.on_stored();
        if (next.waits) MR_CO_TRY_VOID(co_await engine_.settled(name, deadline));
        if (!next.repeats) co_return changes;
        if (next.lost) last = std::move(next.lost);
    }
    co_return gave_up(name, last);
}

}  // namespace millrace::controller::service
