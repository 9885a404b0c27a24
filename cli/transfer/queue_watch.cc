// SPDX-License-Identifier: Apache-2.0
#include "cli/transfer/queue_watch.h"

#include <algorithm>

#include "cli/controller_call.h"
#include "common/base/text.h"
#include "proto/controller/queue_calls.h"
#include "proto/records/queue_calls.pb.h"
#include "server/frontend/kafka_groups.h"

namespace millrace::cli {

QueueWatch::Progress QueueWatch::look() {
    records::KafkaGroupsRequest request;
    request.set_action(records::KafkaGroupsRequest::DESCRIBE);
    request.set_scope(group_.scope);
    request.set_group(group_.group);
    Result<records::KafkaGroups> reply = Error{ErrorCode::kCancelled, "interrupted"};
    (void)with_controllers(line_, [&](Runtime, client::ControllerClient& controllers) -> Task<void> {
        reply = co_await server::ask_kafka_groups(controllers, request);
    });
    if (!reply || reply->groups(0).lag_unknown()) return Progress::kGoesOn;
    const records::KafkaQueue& queue = reply->groups(0).queue();
    report_losses(queue);
    // A dead record is unfinished until its letter is written, so the workers would otherwise idle without a reason.
    const std::string obstacle = queue.dying() > 0 ? queue.trouble() : "";
    if (std::exchange(obstacle_, obstacle) != obstacle && !obstacle.empty())
        remark(line_, "dead letters wait: " + obstacle);
    if (reply->groups(0).lag() == 0) return Progress::kFinished;
    const bool only_fails = queue.workable() + queue.dying() == 0 && queue.paused() <= queue.failing();
    return only_fails && queue.failing() > 0 && queue.delivery_limit() == 0 ? Progress::kStuck : Progress::kGoesOn;
}

void QueueWatch::report_losses(const records::KafkaQueue& queue) {
    const Counts counts{queue.dead() - queue.deleted(), queue.dropped(), queue.deleted()};
    // A reset and a retry lower the counts.
    const bool follows = seen_ && counts.dropped >= seen_->dropped;
    const std::int64_t dropped = follows ? counts.dropped - seen_->dropped : queue.unreported();
    const std::int64_t deleted = std::min(dropped, counts.deleted - (follows ? seen_->deleted : 0));
    if (seen_) deaths_ += std::max<std::int64_t>(counts.dead - seen_->dead, 0);
    seen_ = counts;
    dropped_ += dropped;

    const auto say = [this](std::int64_t records, const std::string& fate) {
        if (records > 0) remark(line_, counted(static_cast<std::uint64_t>(records), "record") + " " + fate);
    };
    say(deleted, "of the group went unfinished, by a deletion in the topic");
    say(dropped - deleted, "of the group reached the limit of deliveries, and went without a dead letter");
    if (const std::int64_t others = deaths_ - reported_deaths_; others > 0) {
        reported_deaths_ += others;
        say(others, "of the group died at other workers, or at the end of a lock");
    }
    if (queue.unreported() == 0) return;
    // Otherwise the next worker would fail for the same records.
    records::QueueRequest report;
    report.set_action(records::QueueRequest::REPORT);
    report.set_scope(group_.scope);
    report.set_group(group_.group);
    (void)call_controller(line_, proto::kKafkaQueuesMethod, report, "queues");
}

}  // namespace millrace::cli
