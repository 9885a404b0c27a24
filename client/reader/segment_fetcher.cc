// SPDX-License-Identifier: Apache-2.0
#include "client/reader/segment_fetcher.h"

#include <algorithm>
#include <utility>

#include "client/streams/saved_position.h"
#include "client/streams/segment_questions.h"
#include "common/base/error_reasons.h"
#include "common/runtime/rare.h"
#include "common/wire/deletion_note.h"

namespace millrace::client {

namespace {

constexpr const char* kNoEventAdvice =
    ". This is a byte stream, or the position does not fit the stream, as after a restore";
constexpr std::size_t kReaderMemoryMin = 1024 * 1024;
constexpr std::size_t kReaderMemoryMax = 1024 * 1024 * 1024;
// The size of one read: large enough to be fast, small enough to bound the memory that a reply holds.
constexpr std::size_t kReadBytesMax = 1024 * 1024;
constexpr std::size_t kReadBytesMin = 4 * 1024;
// A store that is shutting down answers waiting reads with an empty reply.
constexpr std::chrono::milliseconds kEmptyReplyPause{10};
// A read that fails later than this was waiting for data.
constexpr std::chrono::seconds kHeldRead{5};
// A connection whose store ignores even keep-alives ends after a time between these.
constexpr std::chrono::seconds kSilenceMin{60};
constexpr std::chrono::seconds kSilenceMax{90};
// The pauses between this many reads add up to about a second.
constexpr int kDamagedReadsMax = 5;
// The controller names the stores of fewer segments sooner than the stores do, one after the other.
constexpr std::size_t kLocatedTogetherMin = 8;
// A store that is down delays the segments of the others at most this long.
constexpr std::chrono::seconds kLocatingTime{2};

}  // namespace

Result<void> check_reader_memory(std::string_view option, std::size_t bytes) {
    if (bytes >= kReaderMemoryMin && bytes <= kReaderMemoryMax) return ok();
    return Error{ErrorCode::kInvalidArgument,
                 std::string{option} + " is " + std::to_string(bytes) + "; it can be 1 MiB to 1 GiB"};
}

std::size_t read_ahead_share(std::size_t memory_bytes, std::size_t segments) {
    // Half of a segment's share holds finished reads, the other half the read in flight.
    return std::max(kReadBytesMin, memory_bytes / (2 * std::max<std::size_t>(1, segments)));
}

Task<Result<std::vector<Successor>>> FetchContext::successors(StreamName stream, SegmentId segment) {
    Retry retry{client_.runtime.clock, client_.timeouts.retry, client_.timeouts.retry};
    while (true) {
        retry.trying();
        auto answer = co_await client_.controller.successors(stream, segment, client_.controller.briefly());
        if (answer) co_return answer;
        MR_CO_TRY_VOID(
            co_await back_off(retry, answer.error(), "asking for the successors of " + segment_name(stream, segment)));
    }
}

Task<Result<void>> FetchContext::back_off(Retry& retry, Error error, std::string doing) {
    MR_CO_TRY(const auto wait, retry.failed(std::move(error), doing));
    ++retries_;
    co_return co_await pause(wait);
}

Task<void> FetchContext::locate(StreamName stream, SegmentId segment) {
    if (pool_.known_store(stream, segment)) co_return;
    const auto [entry, is_first] = searches_.try_emplace(stream);
    if (is_first) entry->second = std::make_shared<Search>();
    const std::shared_ptr<Search> search = entry->second;
    search->segments.push_back(segment);
    while (!is_first && !search->is_over) co_await search->over.wait();
    if (!is_first) co_return;
    co_await yield();
    searches_.erase(stream);
    if (search->segments.size() >= kLocatedTogetherMin) {
        Retry retry{client_.runtime.clock, kLocatingTime, kLocatingTime};
        SegmentQuestions ask{client_.runtime.clock, pool_, retry};
        // After a failure, each fetcher looks its own segment up.
        (void)co_await ask.ask_stores(std::move(stream), std::move(search->segments));
    }
    search->is_over = true;
    search->over.notify_all();
}

Task<Result<void>> FetchContext::pause(std::chrono::nanoseconds duration) {
    const MonotonicTime end = client_.runtime.clock.now() + duration;
    while (!stopping_) {
        if (!co_await stop_.wait_until(client_.runtime.clock, end)) break;
    }
    if (stopping_) co_return Error{ErrorCode::kClosed, "the reader is closed"};
    co_return ok();
}

Task<Result<void>> FetchContext::run_check(std::uint64_t broken) {
    const Permits::Permit turn = co_await checking_.take();
    if (stopping_) co_return Error{ErrorCode::kClosed, "the reader is closed"};
    if (!needs_check(broken)) co_return ok();
    MR_CO_TRY_VOID(co_await check_());
    checked_on_ = broken;
    co_return ok();
}

Task<void> FetchContext::stop() {
    stopping_ = true;
    stop_.notify_all();
    co_await pool_.close();
}

void SegmentFetcher::Fetched::excuse(const std::vector<std::int64_t>& partition_starts) {
    if (!truncated || !wire::was_deleted_before(deletion_note, partition_starts)) return;
    truncated.reset();
    passes_gap = true;
}

SegmentFetcher::SegmentFetcher(FetchContext& context, StreamName stream, SegmentId segment, std::int64_t offset,
                               std::int64_t until, std::optional<wire::RecordFilter> filter)
    : context_{context},
      stream_{std::move(stream)},
      segment_{segment},
      name_{segment_name(stream_, segment)},
      offset_{offset},
      until_{until},
      filter_{std::move(filter)},
      retry_{context.client_.segment_retry(context.connected_before_)},
      broken_{context.pool_.broken()} {}

Task<Result<SegmentFetcher::Fetched>> SegmentFetcher::fetch(std::size_t bytes_max) {
    if (damage_) co_return *damage_;
    Clock& clock = context_.client_.runtime.clock;
    SegmentPool& pool = context_.pool_;
    if (!std::exchange(is_located_, true)) co_await context_.locate(stream_, segment_);
    // The rest of an event must come into memory anyway, however small this segment's share is. A read of that rest has
    // no filter, so it should bring nothing else.
    const std::size_t missing = cutter_.missing_bytes();
    bytes_max = filter_ && is_in_large_event_ && missing > 0 ? missing : std::max(bytes_max, missing);
    const std::size_t most = std::min(bytes_max, MR_RARE("client.reads_little") ? kReadBytesMin : kReadBytesMax);
    const auto length = static_cast<std::int32_t>(std::min(static_cast<std::int64_t>(most), until_ - offset_));
    retry_.trying();
    // A connection may break unnoticed while the application is slow and no read is in flight.
    const std::uint64_t broken = pool.broken();
    if (std::exchange(broken_, broken) != broken || context_.needs_check(broken)) store_was_away_ = true;
    const bool store_is_back = store_was_away_;
    if (store_was_away_) {
        // A read beyond the end would wait until the segment has grown, and then start inside an event.
        SegmentQuestions ask{clock, pool, retry_};
        const auto info = co_await ask.info(stream_, segment_);
        if (info) {
            MR_CO_TRY_VOID(check_end("the reader's place", *info, offset_));
            // The store has answered, so the controller is no longer that of the time before a restore.
            const Result<void> checked = co_await context_.run_check(broken);
            if (!checked && checked.error().is(ErrorCode::kFailedPrecondition)) co_return checked.error();
            if (!checked) co_return co_await retry_after(checked.error(), "reading segment " + name_);
        } else if (!info.error().is(ErrorCode::kNotFound)) {
            co_return co_await retry_after(info.error(), "reading segment " + name_);
        }
        store_was_away_ = false;
    }
    std::optional<MonotonicTime> asked;
    const auto make = [&](wire::RequestId id) -> wire::Message {
        asked = clock.now();  // the connection is up
        return wire::ReadSegment{name_, offset_, length, "", id};
    };
    auto reply = co_await pool.call(stream_, segment_, make, retry_, std::nullopt, Permission::kRead,
                                    wire::read_suffix(form_, filter_now()));
    if (asked) waited_since(*asked);
    if (reply) co_return co_await take_reply(std::move(*reply));
    // The store answered the question above and then held the read, as it does for an idle segment. So the previous
    // failure is over, although no data has come since.
    if (store_is_back && asked && clock.now() - *asked >= kHeldRead) retry_.worked();
    store_was_away_ = true;
    co_return co_await retry_after(reply.error(), "reading segment " + name_);
}

Task<Result<SegmentFetcher::Fetched>> SegmentFetcher::retry_after(Error error, std::string doing) {
    MR_CO_TRY_VOID(co_await context_.back_off(retry_, std::move(error), std::move(doing)));
    co_return Fetched{};
}

Task<Result<SegmentFetcher::Fetched>> SegmentFetcher::retry_after_loss(std::string where, std::string message) {
    Error lost{ErrorCode::kCorrupt, where + " cannot be read: " + message +
                                        ". Restore that from a backup, or skip the loss: read from a later time or "
                                        "position, or run 'millrace storage accept-loss'"};
    // Only the operator can mend damage, so a reader without a limit on retries must not wait in silence. But a file
    // that is merely "not found" may be on a file system that is not mounted yet.
    if (message.starts_with(to_string(ErrorCode::kCorrupt)) && ++damaged_reads_ >= kDamagedReadsMax) co_return lost;
    auto paused = co_await retry_after(lost, where);
    if (!paused && paused.error().is(ErrorCode::kUnavailable)) co_return lost;
    co_return paused;
}

void SegmentFetcher::waited_since(MonotonicTime asked) {
    const auto wait = context_.client_.runtime.clock.now() - asked;
    // A store that holds a read works, even if the segment has never had an event. After a longer wait, it has at least
    // answered keep-alives.
    const bool was_held = !retry_.failing() && wait >= kHeldRead;
    if (was_held || wait > kSilenceMax) {
        context_.connected_before_ = true;
        retry_.worked();
    } else if (!retry_.failing() || wait < kSilenceMin) {
        retry_.waited(asked);
    }
    // Otherwise the store may have been dead all along, so the wait counts as retrying.
}

Task<Result<SegmentFetcher::Fetched>> SegmentFetcher::take_reply(wire::Message reply) {
    context_.connected_before_ = true;
    if (auto* read = std::get_if<wire::SegmentRead>(&reply);
        read && read->segment == name_ && read->offset == offset_) {
        if (read->data.empty() && !read->end_of_segment) MR_CO_TRY_VOID(co_await context_.pause(kEmptyReplyPause));
        const bool takes_gaps = wire::takes_gaps(form_) || filter_now() != nullptr;
        if (takes_gaps && wire::is_gap(read->data.view())) co_return take_sparse(read->data);
        if (!read->data.empty()) form_ = wire::ReadForm::kRecords;
        co_return take_data(std::move(read->data), read->end_of_segment);
    }
    if (std::holds_alternative<wire::SegmentIsSealed>(reply)) co_return take_data({}, true);
    if (std::holds_alternative<wire::NoSuchSegment>(reply)) co_return co_await segment_missing();

    const std::string where = "segment " + name_ + " at offset " + std::to_string(offset_);
    if (const auto* gap = std::get_if<wire::SegmentIsTruncated>(&reply); gap && gap->start_offset > offset_) {
        retry_.worked();
        // A cleaning may have taken the records, also the one of which the reader has a part.
        const bool asks_again = !wire::takes_gaps(std::exchange(form_, wire::ReadForm::kStrict)) &&
                                std::exchange(refused_at_, offset_) != offset_;
        offset_ = asks_again ? position() : gap->start_offset;
        cutter_.reset();
        if (asks_again) co_return Fetched{};
        const bool is_loss = gap->server_stack_trace == wire::kLossNote;
        const char* const cause = is_loss ? wire::kLossNote : "truncated away";
        co_return Fetched{
            .truncated =
                Error{ErrorCode::kTruncated, where + ": " + cause + " up to offset " + std::to_string(offset_)}.because(
                    is_loss ? ErrorReason::kAcceptedLoss : ErrorReason::kNone),
            .deletion_note = gap->server_stack_trace};
    }
    if (const auto* unsupported = std::get_if<wire::OperationUnsupported>(&reply)) {
        co_return Error{ErrorCode::kUnsupported,
                        where + ": the segment store does not offer " + unsupported->operation_name};
    }
    Error odd{ErrorCode::kBadRequest, "the reply does not answer this read"};
    if (const auto* refused = std::get_if<wire::ErrorMessage>(&reply)) {
        if (refused->error_code == 0)
            co_return Error{ErrorCode::kInvalidArgument, where + " cannot be read: " + refused->message};
        if (lost_bytes(refused->message)) co_return co_await retry_after_loss(where, refused->message);
        odd = Error{ErrorCode::kInternal, refused->message};
    }
    co_return co_await retry_after(std::move(odd), "reading " + where);
}

Result<SegmentFetcher::Fetched> SegmentFetcher::take_sparse(const Bytes& data) {
    MR_TRY(const wire::SparseRun run, wire::measure_sparse(data.view(), until_ - offset_));
    retry_.worked();
    damaged_reads_ = 0;
    offset_ += run.positions;
    Fetched fetched{.passes_gap = run.bytes < data.size()};
    if (run.bytes > 0) fetched.runs.push_back(Bytes::copy_of(data.view().first(run.bytes)));
    return fetched;
}

SegmentFetcher::Fetched SegmentFetcher::take_data(Bytes data, bool ended) {
    retry_.worked();
    damaged_reads_ = 0;
    Fetched fetched;
    const Result<void> cut = cutter_.feed(std::move(data), fetched.runs);
    offset_ += static_cast<std::int64_t>(cutter_.take_positions());
    is_in_large_event_ = fetched.runs.empty();
    if (!cut) {
        damage_ = Error{cut.error().code(), cut.error().detail() + kNoEventAdvice}.while_doing(
            "segment " + name_ + " before offset " + std::to_string(offset_));
    } else if (ended && cutter_.pending_bytes() != 0) {
        damage_.emplace(ErrorCode::kCorrupt, "segment " + name_ + " ends inside an event" + kNoEventAdvice);
    }
    fetched.ended = ended && !damage_;
    return fetched;
}

Task<Result<SegmentFetcher::Fetched>> SegmentFetcher::segment_missing() {
    const auto head = co_await context_.client_.controller.head(stream_);
    if (!head) co_return co_await retry_after(head.error(), "segment " + name_ + " is gone");
    // The stream exists. A segment with successors was truncated as a whole. One without belongs to a stream that is
    // being deleted or was recreated.
    const auto followers = co_await context_.successors(stream_, segment_);
    if (!followers && !followers.error().is(ErrorCode::kNotFound)) co_return followers.error();
    if (!followers || followers->empty()) {
        co_return Error{ErrorCode::kNotFound, "segment " + name_ + " is gone: stream " + stream_.to_string() +
                                                  " was deleted, and perhaps recreated"};
    }
    const auto is_finished = co_await ended_at(context_.client_, stream_, segment_, position());
    if (!is_finished) co_return co_await retry_after(is_finished.error(), "segment " + name_ + " is gone");
    if (*is_finished) co_return take_data({}, true);
    retry_.worked();
    co_return Fetched{.truncated = Error{ErrorCode::kTruncated, "segment " + name_ + " was truncated away"},
                      .ended = true};
}

}  // namespace millrace::client
