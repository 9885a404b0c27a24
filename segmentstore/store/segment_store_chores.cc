// SPDX-License-Identifier: Apache-2.0
//
// Gathers the containers' progress with a chore, and adds the step that concerns all logs.
#include <algorithm>
#include <utility>

#include "common/base/crc32c.h"
#include "common/base/text.h"
#include "segmentstore/store/segment_store_impl.h"

namespace millrace::segmentstore {

cluster::ChoreStep SegmentStoreImpl::begin_chore(cluster::Chore chore) {
    for (std::size_t loop = 0; loop < commons_.container_loops; ++loop)
        tell(loop, [chore](Shard& shard) { shard.host()->begin_chore(chore); });
    return [this, chore, erases_logs = false](cluster::ChoreReport& report) mutable -> Task<bool> {
        const auto pass = background_.enter();
        if (!pass || closing_) co_return false;
        // Ask the logs first: a log that closes stops erasing, and its container then no longer counts as covered.
        const std::string log_obstacle = logs_->erasure_obstacle();
        ChoreProgress progress;
        co_await visit(commons_.container_loops,
                       [&](Shard& shard) -> Task<void> { co_return shard.host()->add_progress(chore, progress); });
        report.obstacle = progress.obstacle;
        if (!report.obstacle.empty()) co_return false;
        if (chore == cluster::Chore::kErase) {
            // Until now, a checkpoint of the tables could have copied old values into the log.
            if (!std::exchange(erases_logs, true)) {
                logs_->erase();
                report.obstacle = logs_->erasure_obstacle();
                co_return false;
            }
            report.obstacle = log_obstacle;
            if (!report.obstacle.empty()) co_return false;
            // This comes first, because a report has room for only a few sentences.
            if (storage_->keeps_removed_objects()) {
                progress.left_behind.insert(progress.left_behind.begin(),
                                            "the bucket has versioning, so old versions of the removed objects remain "
                                            "until you delete them or a lifecycle rule does");
            }
        }
        for (const storage::ObjectName& name : progress.unknown) {
            if (report.unknown.size() < cluster::ChoreReport::kUnknownMax)
                report.unknown.push_back({name.container.number(), name.epoch.number(), name.sequence});
            else
                ++report.more_unknown;
        }
        report.losses = std::move(progress.losses);
        if (const std::size_t count = report.losses.size(); count > cluster::ChoreReport::kLossesMax) {
            // The operator's code must stand for the unlisted ones too.
            std::ranges::sort(report.losses);
            const std::uint32_t digest = crc32c(as_bytes(join(report.losses, "\n")));
            report.losses.resize(cluster::ChoreReport::kLossesMax);
            report.losses.push_back("unlisted: " + counted(count - report.losses.size(), "more range") + " (" +
                                    hex_digits(digest, 8) + ")");
        }
        report.containers = std::move(progress.covered);
        if (!progress.refusals.empty()) progress.left_behind.push_back(progress.refusals);
        report.obstacle = join(progress.left_behind, "; ");
        co_return true;
    };
}

}  // namespace millrace::segmentstore
