// SPDX-License-Identifier: Apache-2.0
#include "controller/workflow/shedding.h"

#include <algorithm>

#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "controller/store/paths.h"
#include "controller/store/transaction_store.h"

namespace millrace::controller::workflow {

Task<Result<store::StoredStream>> Shedding::shed(StreamName name, store::StoredStream stream) {
    if (stream.record.head().segments().empty()) co_return stream;
    const auto shared = std::make_shared<const store::StoredStream>(stream);
    MR_CO_TRY(const stream::Cut head, co_await store::accepted_cut(store_, name, shared, stream.record.head()));
    // The next truncation makes up for a failure, so watermarks never hold up this one.
    Result<void> done = ok();
    if (truncate_marks_) done = co_await truncate_marks_(name, stream.created, head);
    if (!done) {
        MR_LOG_INFO("old watermarks stay for now", {"stream", name.to_string()}, {"reason", done.error().to_string()});
    }

    for (;;) {
        const std::int32_t kept = stream.first_epoch() + store::kEpochsPerChunk;
        if (kept > head.last_epoch().number() - epochs_before_head_) co_return stream;
        MR_CO_TRY(const stream::Epoch margin, co_await store_.epoch(name, shared, kept + epochs_before_head_));
        MR_CO_TRY_VOID(stream::check_tiles(margin.segments));
        if (!head.at_or_after(stream::Cut::before(margin)) && !MR_MUTANT("controller.drop_unread_epochs"))
            co_return stream;
        MR_CO_TRY(const std::int32_t needed, co_await oldest_for_transactions(name, shared));
        if (needed < kept && !MR_MUTANT("controller.drop_epochs_of_transactions")) co_return stream;
        MR_CO_TRY(stream, co_await store_.drop_chunk(name, stream));
    }
}

// A later transaction takes the reference epoch. That changes only with the stream's record, which each drop checks.
Task<Result<std::int32_t>> Shedding::oldest_for_transactions(StreamName name, store::SharedStream stream) {
    std::uint32_t oldest = stream->record.current().reference_epoch();
    store::TransactionStore transactions{store_};
    MR_CO_TRY(const auto record, co_await transactions.peek(name));
    if (record && record->stream() == stream->record.nonce()) {
        for (const auto* const list : {&record->open(), &record->committing(), &record->aborting()}) {
            for (const records::TransactionRecord& one : *list) oldest = std::min(oldest, one.epoch());
        }
    }
    co_return static_cast<std::int32_t>(oldest);
}

}  // namespace millrace::controller::workflow
