// SPDX-License-Identifier: Apache-2.0
#include "controller/store/tickets.h"

#include "common/runtime/mutant.h"
#include "controller/store/buckets.h"
#include "controller/store/paths.h"
#include "controller/store/stream_store.h"

namespace millrace::controller::store {

// A read could return an old id. The id of a write exceeds those of all changes that have ended.
Task<Result<void>> StreamStore::hold_failovers() {
    Result<metadata::ChangeId> written = co_await metadata_.create(std::string{kFailoverHold}, "");
    if (!written && written.error().is(ErrorCode::kAlreadyExists))
        written = co_await metadata_.set(std::string{kFailoverHold}, "", metadata::kAnyVersion);
    if (written) co_return ok();
    co_return written.error().is(ErrorCode::kNotFound) ? Error{ErrorCode::kUnavailable, "retention is being resumed"}
                                                       : written.error();
}

Task<Result<bool>> StreamStore::holds_failovers() {
    MR_CO_TRY(const std::optional<metadata::Stat> node, co_await metadata_.stat(std::string{kFailoverHold}));
    co_return node.has_value();
}

Task<Result<std::uint64_t>> StreamStore::new_ticket() {
    if (MR_MUTANT("controller.no_tickets")) co_return std::uint64_t{0};
    Operations operations{metadata::Set{std::string{kIntents}, ""}};
    MR_CO_TRY(const metadata::ChangeId written, co_await metadata_.multi(std::move(operations), Purpose::kMakesRoom));
    co_return written.number();
}

Task<Result<metadata::Stat>> removals_of(metadata::SettledStore& nodes, StreamName name, Purpose purpose) {
    const std::string bucket = retired_path(name).outer;
    for (auto freshness = metadata::Freshness::kSession;; freshness = metadata::Freshness::kLatest) {
        MR_CO_TRY(const std::optional<metadata::Stat> stat, co_await nodes.stat(bucket, freshness));
        if (stat) co_return *stat;
        MR_CO_TRY_VOID(co_await make_buckets(nodes, {bucket}, purpose));
    }
}

Task<Result<metadata::Set>> note_removal(metadata::SettledStore& nodes, StreamName name) {
    MR_CO_TRY_VOID(co_await removals_of(nodes, name, Purpose::kMakesRoom));
    const std::string bucket = retired_path(name).outer;
    MR_CO_TRY(metadata::Node node, co_await nodes.get(bucket));
    co_return metadata::Set{bucket, std::move(node.value), node.stat.version};
}

Task<Result<metadata::Check>> same_scope(metadata::SettledStore& nodes, std::string scope, proto::Ticket ticket) {
    const StreamName name{scope, ""};
    MR_CO_TRY(const metadata::Stat removals, co_await removals_of(nodes, name, Purpose::kMakesRoom));
    MR_CO_TRY(const auto found, co_await nodes.stat(scope_path(scope).node, metadata::Freshness::kLatest));
    if (!found || proto::is_after(found->created.number(), ticket))
        co_return Error{ErrorCode::kNotFound, "no scope '" + scope + "'"};
    co_return metadata::Check{retired_path(name).outer, removals.version};
}

Task<Result<Operations>> creation_checks(metadata::SettledStore& nodes, StreamName name, std::string path,
                                         proto::Ticket ticket) {
    Operations checks;
    if (ticket == 0 || MR_MUTANT("controller.creation_ignores_ticket")) co_return checks;
    if (!name.stream.empty()) {
        MR_CO_TRY(metadata::Check scope, co_await same_scope(nodes, name.scope, ticket));
        checks.emplace_back(std::move(scope));
    }
    MR_CO_TRY(const metadata::Stat removals, co_await removals_of(nodes, name, Purpose::kOrdinary));
    if (removals.changed != removals.created && proto::is_after(removals.changed.number(), ticket)) {
        // An object that exists fails the creation anyway, and may be the caller's own.
        MR_CO_TRY(const auto found, co_await nodes.stat(path, metadata::Freshness::kLatest));
        if (!found) co_return proto::outdated_ticket(Fate::kUnknown);
    }
    checks.emplace_back(metadata::Check{retired_path(name).outer, removals.version});
    co_return checks;
}

}  // namespace millrace::controller::store
