// SPDX-License-Identifier: Apache-2.0
#include "client/group/group_history.h"

#include "client/group/calls.h"
#include "client/streams/histories.h"
#include "proto/controller/moments.h"

namespace millrace::client::group {

namespace {

// A deleted or forbidden stream has no histories here, because the caller's next step reports it better.
Task<Result<records::Histories>> visible_histories(ClientCore& client, StreamName stream) {
    Result<records::Histories> histories = co_await fetch_histories(client.controller, std::move(stream));
    if (!histories && !is_worth_retry(histories.error())) co_return records::Histories{};
    co_return histories;
}

std::uint32_t last_ended(const records::Histories& histories) {
    const records::EndedHistory* const recovered = proto::last_recovered(histories);
    return recovered != nullptr ? recovered->id() : histories.current();
}

}  // namespace

Task<Result<bool>> predates_restore(ClientCore& client, GroupName group, std::int64_t revision) {
    const StreamName log{group.scope, std::string{kStateStreamPrefix} + group.group};
    MR_CO_TRY(const records::Histories histories, co_await visible_histories(client, log));
    const records::EndedHistory* const recovered = proto::last_recovered(histories);
    co_return recovered != nullptr && recovered->offsets_size() == 1 && recovered->offsets(0) == revision;
}

Task<Result<std::uint32_t>> history_in(ClientCore& client, StreamName stream, bool predates) {
    MR_CO_TRY(const records::Histories histories, co_await visible_histories(client, std::move(stream)));
    co_return predates ? last_ended(histories) : histories.current();
}

Task<Result<void>> check_group_history(ClientCore& client, const Replica& replica) {
    MR_CO_TRY(const bool predates, co_await predates_restore(client, replica.group(), replica.revision()));
    if (!predates) co_return ok();
    const State state = replica.state();
    const Offsets active = state.active();
    for (const auto& [stream, from] : state.config.from) {
        MR_CO_TRY(const records::Histories histories, co_await visible_histories(client, stream));
        const Result<void> fits = check_history("the position of reader group " + replica.group().to_string(),
                                                histories, {stream, cut_of(active, stream), last_ended(histories)});
        if (!fits) co_return Error{fits.error().code(), fits.error().detail() + ". Reset the group"};
    }
    co_return ok();
}

}  // namespace millrace::client::group
