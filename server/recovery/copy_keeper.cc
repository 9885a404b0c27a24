// SPDX-License-Identifier: Apache-2.0
#include "server/recovery/copy_keeper.h"

#include <algorithm>
#include <utility>

#include "common/telemetry/log.h"

namespace millrace::recovery {

namespace {

constexpr std::chrono::nanoseconds kCopyRetry = std::chrono::seconds{10};

}  // namespace

CopyKeeper::CopyKeeper(Runtime runtime, rpc::Rpc& rpc, const cluster::View& view, cluster::NodeId node,
                       std::unique_ptr<storage::LongTermStorage> storage, std::chrono::nanoseconds period)
    : runtime_{runtime},
      view_{&view},
      node_{node},
      storage_{std::move(storage)},
      period_{period},
      changes_{std::in_place, runtime.clock, rpc, view} {
    store_ = [this]() -> Task<Result<StoredCopy>> {
        const std::shared_ptr<metadata::MetadataStore> session = view_->session();
        co_return co_await save_metadata(runtime_, *session, *storage_, &last_);
    };
    gate_.spawn(runtime_.executor, [this] { return run(); });
}

CopyKeeper::CopyKeeper(Runtime runtime, metadata::MetadataStore& metadata, std::uint32_t containers,
                       std::unique_ptr<storage::LongTermStorage> storage, std::chrono::nanoseconds period)
    : runtime_{runtime}, storage_{std::move(storage)}, period_{period} {
    store_ = [this, &metadata, containers] {
        return save_server_metadata(runtime_, metadata, *storage_, containers, &last_);
    };
    gate_.spawn(runtime_.executor, [this] { return run(); });
}

bool CopyKeeper::is_responsible() const {
    if (view_ == nullptr) return true;
    const auto& members = view_->state().members;
    const auto first = std::ranges::find_if(members, [](const auto& one) { return one.second.takes_containers(); });
    return view_->is_registered_here(node_) && first != members.end() && first->first == node_;
}

Task<void> CopyKeeper::run() {
    Clock& clock = runtime_.clock;
    MonotonicTime due = clock.now();
    while (!gate_.closed()) {
        if (is_responsible() && !current_at_) current_at_ = clock.now();
        if (!is_responsible()) {
            failing_since_.reset();
            // Without ZooKeeper no node saves a copy, so the age goes on.
            if (view_->is_current()) current_at_.reset();
        } else if (clock.now() >= due) {
            std::optional<Permits::Permit> permit{co_await saving_.take()};
            const Result<void> saved = co_await save();
            permit.reset();
            if (gate_.closed()) co_return;
            due = clock.now() + (saved ? period_ : std::min(period_, kCopyRetry));
            if (saved) {
                failing_since_.reset();
            } else {
                error_ = saved.error().detail();
                if (!failing_since_) MR_LOG_WARN("metadata not saved; will try again", {"reason", error_});
                failing_since_ = failing_since_.value_or(clock.now());
            }
        }
        co_await closing_.wait_until(clock, view_ != nullptr ? clock.now() + cluster::View::kTick : due);
    }
}

Task<Result<void>> CopyKeeper::save_now() {
    const Permits::Permit permit = co_await saving_.take();
    last_.must_store = true;
    co_return co_await save();
}

Task<Result<void>> CopyKeeper::save() {
    if (gate_.closed()) co_return ok();
    const MonotonicTime began = runtime_.clock.now();
    const Result<StoredCopy> copy = co_await store_();
    if (!copy) co_return copy.error();
    if (current_at_) current_at_ = began;
    if (copy->is_new) MR_LOG_INFO("metadata saved in long-term storage", {"copy", "meta/" + copy->name.document()});
    co_return ok();
}

std::optional<std::chrono::nanoseconds> CopyKeeper::age() const {
    if (!current_at_) return std::nullopt;
    return runtime_.clock.now() - *current_at_;
}

std::string CopyKeeper::trouble() const {
    const bool lasts = failing_since_ && runtime_.clock.now() - *failing_since_ >= period_;
    return lasts ? "the metadata cannot be saved in long-term storage: " + error_ : "";
}

Task<void> CopyKeeper::close() {
    gate_.shut();
    closing_.notify_all();
    storage_->give_up_after({});
    if (changes_) co_await changes_->close();
    co_await gate_.close();
}

}  // namespace millrace::recovery
