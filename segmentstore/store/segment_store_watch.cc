// SPDX-License-Identifier: Apache-2.0
//
// Does the store's periodic work, and reports its health.
#include <algorithm>
#include <utility>

#include "common/base/text.h"
#include "common/limits/limits.h"
#include "common/limits/stored_bytes.h"
#include "common/runtime/beat.h"
#include "segmentstore/store/segment_store_impl.h"
#include "segmentstore/store/stored_meter.h"

namespace millrace::segmentstore {

Task<bool> SegmentStoreImpl::pause(std::chrono::nanoseconds time) {
    if (!closing_)
        co_await closed_.wait_until(runtime_.clock, next_beat(runtime_.clock, kCheckEvery) + (time - kCheckEvery));
    co_return !closing_;
}

Task<void> SegmentStoreImpl::collect_reports() {
    std::vector<Shard::Report> collected;
    co_await visit(commons_.loops, [&](Shard& shard) -> Task<void> {
        if (&shard == &shards_.front()) co_return;
        collected.push_back(shard.report());
        // A host announces only that a container opens or closes, not that it waits or keeps failing.
        if (shard.host() == nullptr) co_return;
        shard.host()->for_each_status(std::bind_front(&FarStatuses::report, &far_statuses_));
    });
    far_reports_ = std::move(collected);
}

std::vector<Shard::Report> SegmentStoreImpl::reports() const {
    std::vector<Shard::Report> all{shards_.front().report()};
    all.insert(all.end(), far_reports_.begin(), far_reports_.end());
    return all;
}

Task<void> SegmentStoreImpl::watch_shards() {
    const std::chrono::seconds period = commons_.container_loops > 1 ? kCheckEvery : kHousekeepingEvery;
    for (std::chrono::seconds passed = period; co_await pause(period); passed += period) {
        co_await collect_reports();
        if (passed % kHousekeepingEvery == std::chrono::seconds{0}) keep_house();
        if (passed % container::DataCache::kIdleAfter != std::chrono::seconds{0}) continue;
        for (std::size_t loop = 0; loop < commons_.container_loops; ++loop)
            tell(loop, [](Shard& shard) { shard.cache().shrink_if_idle(); });
    }
}

void SegmentStoreImpl::keep_house() {
    if (!shards_.front().credits().log_short())
        short_since_.reset();
    else if (!short_since_)
        short_since_ = runtime_.clock.now();
    Shard::Report sum;
    std::vector<transport::ConnectionCounters> connections;
    for (const Shard::Report& report : reports()) {
        sum.untiered_bytes += report.untiered_bytes;
        sum.cache_bytes += report.cache_bytes;
        sum.admitted_bytes += report.admitted_bytes;
        sum.idle_buffer_bytes += report.idle_buffer_bytes;
        connections.push_back(report.connections);
    }
    backlog_.note(sum.untiered_bytes, runtime_.clock.now());
    ServerMetrics& metrics = commons_.metrics;
    metrics.log_full.set(short_since_ ? 1 : 0);
    metrics.unreadable_objects.set(refusals().empty() ? 0 : 1);
    metrics.count(connections, *commons_.received, sum.idle_buffer_bytes);
    metrics.cache_bytes.set(static_cast<double>(sum.cache_bytes));
    metrics.admitted_bytes.set(static_cast<double>(sum.admitted_bytes));
    metrics.admitted_bytes_max.set(static_cast<double>(options_.admitted_bytes_max));
}

// Polls for free space, because the operating system sends no notification when other programs change it.
Task<void> SegmentStoreImpl::watch_space() {
    do {
        co_await storage_->check_free_space();
        const bool is_short = storage_->is_short_of_space() ||
                              (journal_ != nullptr && !journal_->lack_of_space().empty()) ||
                              (options_.logs_lack_room && options_.logs_lack_room());
        if (journal_ != nullptr) journal_room_.refresh(*journal_);
        for (std::size_t loop = 0; loop < commons_.container_loops; ++loop) {
            tell(loop, [this, is_short](Shard& shard) {
                shard.containers().for_each([is_short](container::Container& one) { one.space_is_short(is_short); });
                if (options_.logs_lack_room) shard.credits().changed().notify_all();
            });
        }
    } while (co_await pause(kCheckEvery));
}

Task<std::int64_t> SegmentStoreImpl::measure_scopes() {
    limits::StoredBytes& stored = options_.limits->stored_bytes();
    std::int64_t segments = 0;
    if (!options_.limits->tenants().limits_stored_bytes()) {
        stored.skip_round();
        co_return segments;
    }
    stored.begin_round();
    const std::shared_ptr<const limits::LimitsFile> file = options_.limits->tenants().file();
    limits::Usage usage;
    co_await visit(commons_.container_loops, [&](Shard& shard) -> Task<void> {
        segments += co_await measure_stored_bytes(shard.runtime().clock, shard.containers(), *file, usage);
    });
    co_await stored.end_round(std::move(usage), options_.containers);
    co_return segments;
}

// The pause grows with the number of segments, so measuring always takes a small share of the time.
Task<void> SegmentStoreImpl::watch_stored_bytes() {
    constexpr std::chrono::microseconds kPausePerSegment{20};
    std::int64_t segments = 0;
    do {
        segments = co_await measure_scopes();
    } while (co_await pause(std::max<std::chrono::nanoseconds>(kCheckEvery, segments * kPausePerSegment)));
}

SegmentStore::Health SegmentStoreImpl::health() const {
    if (failure_) return Health::kFailed;
    if (std::ranges::any_of(reports(), &Shard::Report::is_full)) return Health::kFull;
    if (journal_ == nullptr) return logs_->trouble().empty() ? Health::kServing : Health::kShort;
    const bool waiting = shards_.front().credits().log_short() && !journal_->lack_of_space().empty() && short_since_ &&
                         runtime_.clock.now() - *short_since_ >= kShortAfter;
    return waiting ? Health::kShort : Health::kServing;
}

std::string SegmentStoreImpl::storage_trouble() const {
    if (std::string trouble = first_trouble(&Shard::Report::storage_trouble); !trouble.empty()) return trouble;
    if (std::string lack = storage_->lack_of_space(); !lack.empty() || !backlog_.grows()) return lack;
    return "it is slower than the writers: " + std::to_string(backlog_.bytes() >> 20) +
           " MiB wait in the journal, and keep growing. Write less, or speed the storage up";
}

std::string SegmentStoreImpl::first_trouble(std::string Shard::Report::* trouble) const {
    for (const Shard::Report& report : reports()) {
        if (!(report.*trouble).empty()) return report.*trouble;
    }
    return {};
}

std::string SegmentStoreImpl::compaction_trouble() const { return first_trouble(&Shard::Report::compaction_trouble); }

std::string SegmentStoreImpl::refusals() const { return first_trouble(&Shard::Report::refusals); }

std::string SegmentStoreImpl::scrub_stall() const { return first_trouble(&Shard::Report::scrub_stall); }

std::string SegmentStoreImpl::unknown_objects() const {
    std::size_t count = 0;
    for (const Shard::Report& report : reports()) count += report.unknown_objects;
    if (count == 0) return {};
    return "long-term storage holds " + counted(count, "unknown object") +
           ", in which deleted events may remain. Run 'millrace storage unknown'";
}

std::string SegmentStoreImpl::journal_trouble() const { return logs_->trouble(); }

std::string SegmentStoreImpl::journal_stall() const { return journal_ != nullptr ? journal_->stall() : ""; }

std::string SegmentStoreImpl::halted() const {
    std::vector<std::string> all;
    for (const Shard::Report& report : reports()) {
        if (!report.halted.empty()) all.push_back(report.halted);
    }
    return join(all, "; ");
}

}  // namespace millrace::segmentstore
