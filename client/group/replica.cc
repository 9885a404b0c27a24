// SPDX-License-Identifier: Apache-2.0
#include "client/group/replica.h"

#include <algorithm>

#include "client/group/calls.h"
#include "client/group/codec.h"
#include "client/group/config.h"
#include "common/runtime/rare.h"

namespace millrace::client::group {

namespace {

constexpr std::int64_t kCompactAfterBytes = 256 * 1024;

}  // namespace

Replica::Replica(ClientCore& client, GroupName group, ReplayLimits* limits)
    : client_{client},
      group_{std::move(group)},
      limits_{limits},
      log_{client, {group_.scope, std::string{kStateStreamPrefix} + group_.group}} {}

Error Replica::explain(Error error) const {
    // The controller seals the stream before it deletes it.
    if (!error.is(ErrorCode::kNotFound) && !error.is(ErrorCode::kSealed)) return error;
    if (!log_.initialized()) return no_such_group(group_);
    return {ErrorCode::kNotFound, "reader group " + group_.to_string() + " was deleted"};
}

Task<Result<void>> Replica::admit() {
    const auto mark = co_await log_.segment().mark();
    if (!mark) co_return explain(mark.error());
    const auto bounds = co_await log_.segment().bounds();
    if (!bounds) co_return explain(bounds.error());
    co_return limits_->admit(bounds->end - std::max(mark->value_or(0), bounds->start));
}

Task<Result<void>> Replica::fetch() {
    if (limits_ != nullptr) {
        MR_CO_TRY_VOID(co_await admit());
    }
    const auto records = co_await log_.fetch();
    if (!records) co_return explain(records.error());
    if (limits_ != nullptr) co_return ReplayLimits::replay(state_, *records);
    for (const StateRecord& record : *records) {
        for (const Bytes& part : record.parts) {
            MR_CO_TRY(const Update update, decode_update(part));
            MR_CO_TRY_VOID(apply_update(state_, update));
        }
    }
    revision_ = log_.revision();
    co_return ok();
}

Task<Result<void>> Replica::refresh() {
    MR_CO_TRY_VOID(co_await fetch());
    while (!log_.initialized()) {
        MR_CO_TRY(Config config, co_await fetch_config(client_.controller, group_));
        MR_CO_TRY(Update first, co_await first_state(client_, std::move(config)));
        MR_CO_TRY_VOID(co_await log_.initialize(encode_update(std::move(first))));
        MR_CO_TRY_VOID(co_await fetch());
    }
    co_return ok();
}

Task<Result<bool>> Replica::try_write(Updates updates) {
    if (client_.controller.is_dry_run())
        co_return Error{ErrorCode::kInternal, "a dry run cannot write the state of a group"};
    std::vector<Bytes> parts;
    for (const Update& update : updates) parts.push_back(encode_update(update));
    // Once a snapshot is due, every C++ reader writes one in place of its updates. A large snapshot would otherwise
    // lose each race against the small heartbeats.
    const bool compact = log_.bytes_since_snapshot() > std::max(kCompactAfterBytes, 2 * log_.snapshot_bytes()) ||
                         MR_RARE("client.group_compacts");
    Result<bool> written;
    if (compact) {
        State next = state_;
        for (const Update& update : updates) MR_CO_TRY_VOID(apply_update(next, update));
        written = co_await log_.compact(encode_update(std::move(next)));
    } else {
        written = co_await log_.append(std::move(parts));
    }
    if (!written) co_return explain(written.error());
    if (!*written) co_return false;
    for (const Update& update : updates) MR_CO_TRY_VOID(apply_update(state_, update));
    revision_ = log_.revision();
    co_return true;
}

Task<Result<void>> Replica::write(std::function<Result<Updates>(const State&)> decide) {
    while (true) {
        MR_CO_TRY(Updates updates, decide(state_));
        if (updates.empty()) co_return ok();
        MR_CO_TRY(const bool written, co_await try_write(std::move(updates)));
        if (written) co_return ok();
        MR_CO_TRY_VOID(co_await refresh());
    }
}

}  // namespace millrace::client::group
