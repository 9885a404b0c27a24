// SPDX-License-Identifier: Apache-2.0
#include "controller/store/subscribers.h"

#include <algorithm>

#include "common/telemetry/log.h"
#include "controller/store/paths.h"
#include "controller/store/records.h"
#include "controller/store/stream_store.h"

namespace millrace::controller::store {

namespace {

using metadata::Freshness;

}  // namespace

void follow_subscription(std::vector<metadata::Operation>& operations, const stream::ReaderGroupName& group,
                         bool was_listed, bool listed) {
    if (!was_listed && !listed) return;
    operations.emplace_back(metadata::Set{std::string{kSubscribers}, ""});
    if (listed && !was_listed) operations.emplace_back(metadata::Create{subscriber_path(group).node, ""});
    if (was_listed && !listed) operations.emplace_back(metadata::Remove{subscriber_path(group).node});
}

std::vector<records::SubscriberCutRecord> present_readers(const records::RetentionSetRecord& set,
                                                          const std::vector<Subscription>& subscriptions) {
    std::vector<records::SubscriberCutRecord> present;
    for (const records::SubscriberCutRecord& reader : set.readers()) {
        const auto said = [&reader](const Subscription& subscription) { return subscription.by->said(reader); };
        if (std::any_of(subscriptions.begin(), subscriptions.end(), said)) present.push_back(reader);
    }
    return present;
}

Task<Result<std::shared_ptr<const Subscribers>>> StreamStore::subscribers() {
    const std::string root{kSubscribers};
    auto now = std::make_shared<Subscribers>();
    std::optional<Permits::Permit> alone;
    for (;;) {
        MR_CO_TRY(const std::optional<metadata::Stat> stat, co_await metadata_.stat(root, Freshness::kLatest));
        if (!stat) co_return Error{ErrorCode::kCorrupt, "there is no list of subscribers"};
        if (subscribers_ && subscribers_->version == stat->version) co_return subscribers_;
        // Take the version before reading the list, so that the next call detects a concurrent change.
        now->version = stat->version;
        if (alone) break;
        // Recheck after waiting, because another call may have loaded the subscribers meanwhile.
        alone.emplace(co_await reading_subscribers_.take());
    }
    MR_CO_TRY(const std::vector<std::string> buckets, co_await metadata_.children(root, Freshness::kLatest));
    for (const std::string& bucket : buckets) {
        MR_CO_TRY(const std::vector<std::string> nodes, co_await metadata_.children(root + "/" + bucket));
        for (const std::string& node : nodes) {
            const std::optional<StreamName> listed = listed_stream(node);
            if (!listed) continue;
            const stream::ReaderGroupName name{listed->scope, listed->stream};
            const Result<StoredReaderGroup> group = co_await reader_group(name);
            if (!group) {
                if (group.error().is(ErrorCode::kNotFound)) continue;  // deleted meanwhile
                if (!group.error().is(ErrorCode::kCorrupt)) co_return group.error();
                MR_LOG_WARN("retention keeps no events for a reader group", {"group", name.to_string()},
                            {"reason", group.error().to_string()});
                continue;
            }
            const auto by = std::make_shared<const Subscriber>(
                Subscriber{name, group->record.id(), group->record.generation(), group->created});
            for (const records::StreamPositionRecord& from : group->record.config().starting()) {
                now->by_stream[{from.scope(), from.stream()}].push_back({by, from.cut()});
            }
        }
    }
    subscribers_ = now;
    co_return now;
}

Task<Result<void>> StreamStore::list_subscribers() {
    Page scopes;
    do {
        MR_CO_TRY(scopes, co_await list_scopes(scopes.token));
        for (const std::string& scope : scopes.names) {
            const std::string path = scope_path(scope).node;
            MR_CO_TRY(const std::vector<std::string> buckets, co_await metadata_.children(path));
            for (const std::string& bucket : buckets) {
                if (is_plain_bucket(bucket)) continue;
                MR_CO_TRY(const std::vector<std::string> nodes, co_await metadata_.children(path + "/" + bucket));
                for (const std::string& node : nodes) {
                    if (const auto group = listed_name(node)) MR_CO_TRY_VOID(co_await list_subscriber({scope, *group}));
                }
            }
        }
    } while (!scopes.names.empty());
    co_return ok();
}

Task<Result<void>> StreamStore::list_subscriber(stream::ReaderGroupName name) {
    const Result<StoredReaderGroup> group = co_await reader_group(name);
    if (!group && !group.error().is(ErrorCode::kCorrupt)) co_return group.error();
    if (!group || !is_subscriber(group->record)) co_return ok();
    const BucketedPath path = subscriber_path(name);
    MR_CO_TRY_VOID(co_await ensure({path.bucket, path.node}, Purpose::kMakesRoom));
    co_return ok();
}

}  // namespace millrace::controller::store
