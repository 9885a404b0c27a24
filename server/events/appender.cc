// SPDX-License-Identifier: Apache-2.0
#include "server/events/appender.h"

#include <algorithm>

#include "client/streams/stream_admin.h"
#include "client/writer/block.h"
#include "common/auth/crypto.h"
#include "server/events/writing.h"

namespace millrace::server::events {
namespace {

// A request records the epoch of its layout, and a truncation behind that epoch makes the next request undecidable.
constexpr std::chrono::seconds kLayoutLife{1};

}  // namespace

// The last request that uses a dropped writer stops it.
struct Appender::Writer {
    Writer(client::ClientCore& client_in, std::shared_ptr<client::WriterCore> core_in)
        : client{client_in}, core{std::move(core_in)} {}
    Writer(const Writer&) = delete;
    Writer& operator=(const Writer&) = delete;
    ~Writer() {
        client.gate.spawn(client.runtime.executor, [last = core]() -> Task<void> { co_await last->stop(); });
    }

    client::ClientCore& client;
    const std::shared_ptr<client::WriterCore> core;
    SegmentId opened_at;
    MonotonicTime used_at;
};

Task<Result<void>> Appender::append(const StreamName& stream, const Batch& batch, MonotonicTime ends_at) {
    Clock& clock = client_.runtime.clock;
    while (true) {
        const auto kept = writers_.find(stream);
        const bool is_new = kept == writers_.end() || kept->second->core->staging().failure();
        std::shared_ptr<Writer> writer = is_new ? nullptr : kept->second;
        if (is_new) {
            MR_CO_TRY(const auto layout, co_await layout_of(stream, true));
            if (layout->sealed) co_return client::sealed_stream_error(stream);
            WriterOptions options;
            options.memory_bytes = kWriterMemoryBytes;
            auto core = std::make_shared<client::WriterCore>(client_, stream, options, layout->segments);
            writers_[stream] = writer = std::make_shared<Writer>(client_, std::move(core));
            writer->opened_at = layout->segments.front().id;
            writer->core->set_topic(layout->keys);
        }
        if (!writer->core->is_topic() && batch.needs_topic())
            MR_CO_TRY_VOID(co_await writer->core->check_topic(client_.controller.normally()));
        writer->used_at = clock.now();
        const Result<void> written = co_await write_batch(clock, *writer->core, batch, ends_at);
        if (written || is_new || !written.error().is(ErrorCode::kNotFound)) co_return written;
        // A kept writer may belong to a deleted stream of the same name. Only then is a second write safe.
        // A recreated stream continues the old one's segment numbers. This test needs no permission to read.
        MR_CO_TRY_VOID(co_await client_.controller.configuration(stream));
        const auto first = co_await client_.controller.epoch_segments(stream, StreamEpoch{0});
        if (!first && !first.error().is(ErrorCode::kNotFound)) co_return first.error();
        const auto is_newer = [&](const auto& made) { return made.id.number() > writer->opened_at.number(); };
        if (!first || first->empty() || !std::ranges::all_of(*first, is_newer)) co_return written;
    }
}

Task<Result<void>> Appender::append_atomically(const StreamName& stream, const Batch& batch, MonotonicTime ends_at) {
    if (batch.events.size() <= 1) co_return co_await append(stream, batch, ends_at);
    MR_CO_TRY(const TransactionId id, co_await prepare_batch(client_, stream, batch, ends_at));
    auto committed = co_await commit_batch(client_, stream, id, ends_at);
    if (!committed) co_return std::move(committed).error().with_unknown_fate();
    if (!*committed) co_return Error{ErrorCode::kUnavailable, "transaction " + id.to_string() + " was aborted"};
    co_return ok();
}

Task<Result<Verdict>> Appender::append_once(const NumberedRequest& request, const Batch& batch) {
    // Taking turns also keeps the order of requests that a client sends without waiting for the replies.
    std::shared_ptr<Permits>& shared = turns_[request.writer.name];
    if (!shared) shared = std::make_shared<Permits>(1);
    const std::shared_ptr<Permits> turns = shared;
    const Permits::Permit turn = co_await turns->take();
    Result<Verdict> verdict = co_await retry_numbered(request, batch);
    if (turns.use_count() == 2) turns_.erase(request.writer.name);
    co_return verdict;
}

Task<Result<Verdict>> Appender::retry_numbered(const NumberedRequest& request, const Batch& batch) {
    Clock& clock = client_.runtime.clock;
    Backoff backoff{std::chrono::milliseconds{1}, std::chrono::milliseconds{200}};
    std::string earlier;
    for (bool again = false;; again = true) {
        MR_CO_TRY(const auto layout, co_await layout_of(request.stream, again));
        Result<Verdict> verdict = co_await try_numbered(client_, request, batch, *layout, again);
        if (verdict || verdict.error().is(ErrorCode::kFailedPrecondition)) co_return verdict;
        Error error = std::move(verdict).error();
        if (error.is(ErrorCode::kSealed) && layout->sealed && again) {
            error = client::sealed_stream_error(request.stream);
        } else if (error.is(ErrorCode::kSealed) || error.is(ErrorCode::kNotFound)) {
            error = Error{ErrorCode::kUnavailable, error.detail()};
        }
        // The last attempt is cut short, so the one before may know the cause.
        if (error.is(ErrorCode::kTimedOut) && !earlier.empty())
            error = Error{ErrorCode::kTimedOut, error.detail() + "; before that: " + earlier};
        if (error.is(ErrorCode::kUnavailable)) earlier = error.detail();
        // Without jitter, two attempts on different nodes could fence each other for ever.
        const auto pause = backoff.next() * static_cast<std::int64_t>(client_.runtime.random.between(50, 100)) / 100;
        if (!client::is_worth_retry(error) || clock.now() + pause >= request.ends_at) {
            co_return std::move(error).with_unknown_fate();
        }
        co_await sleep_for(clock, pause);
    }
}

Task<Result<std::shared_ptr<const Layout>>> Appender::layout_of(const StreamName& stream, bool fresh,
                                                                bool doubts_plain) {
    const MonotonicTime now = client_.runtime.clock.now();
    const auto* const kept = layouts_.find(stream);
    if (kept != nullptr && !fresh && now - (*kept)->asked_at < kLayoutLife) co_return *kept;
    Layout layout;
    layout.asked_at = now;
    if (kept != nullptr) layout.topic_check = (*kept)->topic_check;
    MR_CO_TRY(layout.segments, co_await client_.controller.current_segments(stream, client_.controller.normally()));
    if (layout.segments.empty()) {
        // The last segments of a sealed stream still decide a retry.
        layout.sealed = true;
        client::StreamAdmin admin{client_};
        MR_CO_TRY(const auto epochs, co_await admin.epochs(stream, 1));
        if (epochs.empty()) co_return client::sealed_stream_error(stream);
        for (const EpochSegment& one : epochs.back().segments) layout.segments.push_back({one.id, one.range});
    }
    for (const client::SegmentRange& one : layout.segments) layout.epoch = std::max(layout.epoch, one.id.epoch());
    MR_CO_TRY(layout.keys, co_await layout.topic_check.keys(client_, stream, layout.segments.front().id, doubts_plain));
    auto shared = std::make_shared<const Layout>(std::move(layout));
    layouts_.put(stream, shared, shared->segments.size());
    co_return shared;
}

Task<Result<bool>> Appender::is_topic(const StreamName& stream) {
    MR_CO_TRY(auto layout, co_await layout_of(stream, false));
    if (layout->keys) co_return true;
    MR_CO_TRY(layout, co_await layout_of(stream, true, true));
    co_return layout->keys != nullptr;
}

Task<Result<std::size_t>> Appender::bytes_beyond_one_block(const StreamName& stream, const Batch& batch,
                                                           bool is_numbered) {
    MR_CO_TRY(const auto layout, co_await layout_of(stream, false));
    std::map<SegmentId, std::size_t> last_blocks;
    std::size_t all = 0;
    for (const Batch::Event& event : batch.events) {
        const std::size_t size = client::Block::framed_bytes(event.size);
        std::size_t& block = last_blocks[layout->segment_of(layout->position_of(batch, event))];
        block = is_numbered || block + size <= client::Block::kFullBytes ? block + size : size;
        all += size;
    }
    // Any segment may come last.
    std::size_t smallest = all;
    for (const auto& [segment, block] : last_blocks) smallest = std::min(smallest, block);
    co_return all - smallest;
}

Task<Result<WriterTicket>> Appender::issue_writer(const StreamName& stream, std::string user) {
    MR_CO_TRY(const auto layout, co_await layout_of(stream, true));
    if (layout->sealed) co_return client::sealed_stream_error(stream);
    WriterTicket ticket{std::move(user), auth::secure_random_bytes(WriterTicket::kNameBytes), layout->epoch, {}};
    ticket.home = layout->segment_of(ticket.key());
    co_return ticket;
}

void Appender::drop_writers_unused_since(MonotonicTime time) {
    std::erase_if(writers_, [time](const auto& entry) { return entry.second->used_at < time; });
}

}  // namespace millrace::server::events
