// SPDX-License-Identifier: Apache-2.0
//
// ShareFetch and ShareAcknowledge: the course of a request, its limits and its reply.
#include <algorithm>
#include <utility>

#include "server/kafka/share_request.h"

namespace millrace::kafka::port {
namespace {

constexpr std::chrono::milliseconds kShareWaitMax{60'000};
constexpr std::chrono::milliseconds kLargeShareWaitMax{500};
// Clients ask again at once after an error.
constexpr std::chrono::milliseconds kShareErrorPause{50};
constexpr std::chrono::milliseconds kHolderWaitMin{2};
constexpr std::size_t kShareBytesMax = 8 << 20;

}  // namespace

Task<void> Sharing::set_limits() {
    const MonotonicTime now = exchange_.clock().now();
    const auto asked = static_cast<std::size_t>(std::max(request_.max_records, 0));
    {
        const MutexLock lock{session_->mutex};
        SharePace& pace = session_->state.pace;
        for (const auto& [key, part] : parts_) {
            for (const auto& [first, last, types] : part.batches) {
                if (!request_.is_renew_ack)
                    pace.note_settled(std::min(last - first + 1, groups::kWindowRecordsMax), now);
            }
        }
        lock_ = session_->state.lock;
        served_at_ = pace.served_at();
        if (asked == 0 || stops_.empty()) co_return;
        paced_ = pace.next(asked, lock_);
    }
    // The size is not known yet, so the request only waits for earlier debts.
    permit_ = co_await exchange_.pay(RequestKind::kRead, {.read = 1}, 0, Deadline{now + std::chrono::seconds{1}});
    if (!permit_) co_return;
    records_left_ = asked;
    bytes_max_ = std::min(static_cast<std::size_t>(std::max(request_.max_bytes, 0)), kShareBytesMax);
    if (permit_->tenant) bytes_max_ = std::min<std::uint64_t>(bytes_max_, permit_->budget().read_per_second() / 8);
}

Task<ShareFetchResponse> Sharing::run() {
    if (closes() || request_.is_renew_ack) request_.max_records = 0;
    Failure failure = co_await enter_session();
    if (!failure) failure = co_await find_parts();
    if (failure) {
        co_return ShareFetchResponse{.error_code = exchange_.note(failure),
                                     .error_message = failure.message.empty() ? NullableString{} : failure.message};
    }
    co_await set_limits();
    const MonotonicTime began = exchange_.received_at();
    MonotonicTime until = began + exchange_.wait_of(request_.max_records > 0 ? request_.max_wait_ms : 0,
                                                    exchange_.holds_memory() ? kLargeShareWaitMax : kShareWaitMax);
    for (;;) {
        for (Stop& stop : stops_) {
            if (!wants_more() && std::ranges::none_of(stop.parts, &Part::must_step)) continue;
            co_await exchange_.run_on(*stop.loop, [&](Subrequest& subrequest) { return pass(subrequest, stop); });
        }
        if (is_overtaken_ || session_->has_ended) break;
        // The acknowledgements are applied by now, so a slow metadata store cannot make their locks expire.
        has_fresh_topics_ = std::exchange(needs_fresh_topics_, false) && bytes_ == 0;
        if (has_fresh_topics_) {
            co_await exchange_.shared().topics.refresh();
            continue;
        }
        // franz-go fetches ahead, and its acknowledgements wait behind this request.
        if (holds_locks_)
            until =
                std::min(until, began + std::max<std::chrono::nanoseconds>((began - served_at_) / 4, kHolderWaitMin));
        if (has_failure_) until = std::min(until, began + kShareErrorPause);
        if (bytes_ > 0 || is_cancelled_ || exchange_.clock().now() >= until || (!permit_ && !stops_.empty())) break;
        co_await wait(until);
        if (stops_.empty()) break;
    }
    for (Stop& stop : stops_) {
        if (stop.has_steps)
            co_await exchange_.run_on(*stop.loop, [&](Subrequest& subrequest) { return sync(subrequest, stop); });
    }
    if (bytes_ > 0 && (is_overtaken_ || exchange_.is_cancelled())) {
        for (Stop& stop : stops_)
            co_await exchange_.run_on(*stop.loop, [&](Subrequest& subrequest) { return take_back(subrequest, stop); });
        bytes_ = 0;
    }
    if (is_overtaken_) {
        connection_.was_refused = true;
        co_await end_share_session(exchange_.port(), session_);
        co_return ShareFetchResponse{.error_code = exchange_.note({Code::kShareSessionNotFound})};
    }
    ShareFetchResponse response = reply();
    // This request may have attached a session that another connection has ended meanwhile.
    if (closes() || session_->has_ended) co_await end_share_session(exchange_.port(), session_);
    co_return response;
}

void Sharing::fail(Part& part, Failure failure) {
    // Java's consumer throws on the codes that a broker never gives a partition.
    if (failure.code == Code::kGroupIdNotFound) failure.code = Code::kUnknownTopicOrPartition;
    if (std::exchange(part.must_step, false) && (!part.batches.empty() || !is_fetch_)) part.acknowledged = failure;
    part.taken = {std::move(failure)};
    part.records = {};
    has_failure_ = true;
}

ShareFetchResponse Sharing::reply() {
    ShareFetchResponse response{.throttle_time_ms = exchange_.throttle_time_ms(),
                                .acquisition_lock_timeout_ms = static_cast<std::int32_t>(lock_.count())};
    const auto tell = [this](Failure& failure, Code& code, NullableString& message) {
        code = exchange_.note(failure);
        if (!failure.message.empty()) message = std::move(failure.message);
    };
    for (auto& [key, part] : parts_) {
        if (part.taken.failure.code == Code::kNotLeaderOrFollower && part.name.topic) {
            const ContainerId place = part.name.topic->partitions.at(static_cast<std::size_t>(key.second)).container;
            exchange_.misdirections().note_refused(place.number(), exchange_.received_at());
        }
        // Java's consumer may ignore a single error, so each reply repeats it.
        if (!part.is_named && !(part.is_fetched && part.taken.failure) && part.taken.ranges.empty()) continue;
        if (response.responses.empty() || response.responses.back().topic_id != key.first)
            response.responses.push_back({key.first});
        ShareFetchResponse::Partition& partition = response.responses.back().partitions.emplace_back(key.second);
        tell(part.acknowledged, partition.acknowledge_error_code, partition.acknowledge_error_message);
        if (is_fetch_) tell(part.taken.failure, partition.error_code, partition.error_message);
        if (part.taken.ranges.empty()) continue;
        for (const queue_service::Taken::Range& range : part.taken.ranges)
            partition.acquired_records.push_back({range.first, range.last, range.deliveries});
        partition.records.parts = {std::move(part.records)};
        exchange_.keep(std::move(part.taken.grant));
    }
    {
        const MutexLock lock{session_->mutex};
        session_->state.lock = lock_;
        if (bytes_ > 0) session_->state.pace.note_served(exchange_.clock().now());
    }
    if (permit_ && permit_->tenant) permit_->budget().settle_read(1, bytes_, exchange_.clock().now());
    exchange_.port().metrics.fetched_bytes.add(bytes_);
    return response;
}

Task<ShareFetchResponse> serve(Exchange& exchange, ShareFetchRequest request) {
    Sharing sharing{exchange, std::move(request)};
    co_return co_await sharing.run();
}

Task<ShareAcknowledgeResponse> serve(Exchange& exchange, ShareAcknowledgeRequest request) {
    Sharing sharing{exchange,
                    {.group_id = std::move(request.group_id),
                     .member_id = std::move(request.member_id),
                     .share_session_epoch = request.share_session_epoch,
                     .is_renew_ack = request.is_renew_ack,
                     .topics = std::move(request.topics)}};
    ShareFetchResponse all = co_await sharing.run();
    ShareAcknowledgeResponse response{all.throttle_time_ms, all.error_code, std::move(all.error_message),
                                      all.acquisition_lock_timeout_ms};
    for (ShareFetchResponse::Topic& topic : all.responses) {
        auto& partitions = response.responses.emplace_back(topic.topic_id).partitions;
        for (ShareFetchResponse::Partition& one : topic.partitions)
            partitions.push_back(
                {one.partition_index, one.acknowledge_error_code, std::move(one.acknowledge_error_message)});
    }
    co_return response;
}

}  // namespace millrace::kafka::port
