// SPDX-License-Identifier: Apache-2.0
//
// The public, blocking wrapper around WriterCore. Any thread may call it.
#include "client/writer/event_writer.h"

#include <optional>
#include <utility>

#include "client/writer/record_frames.h"
#include "common/model/routing_hash.h"
#include "common/telemetry/log.h"
#include "common/wire/records.h"

namespace millrace::client {

namespace {

void refuse_writes(WriterCore& core) { core.staging().refuse(Error{ErrorCode::kClosed, "the writer is closed"}); }

class EventWriterFace final : public EventWriter, public KeptAfterFork<EventWriterFace> {
public:
    EventWriterFace(ClientCore& client, std::shared_ptr<EventDrain> drain) : client_{client}, drain_{std::move(drain)} {
        client_.drains.add(drain_);
    }

    ~EventWriterFace() override {
        end_awaits();
        client_.drains.finish(drain_);
    }

    Result<void> write(std::string_view routing_key, std::string_view payload, Acknowledged acknowledged) override {
        prepare_write(routing_key.size() + payload.size());
        if (core_->is_topic()) return write_record({routing_key, payload}, std::move(acknowledged));
        return core_->write(routing_position(routing_key), payload, std::move(acknowledged), routing_key);
    }

    Result<void> write_unkeyed(std::string_view payload, Acknowledged acknowledged) override {
        prepare_write(payload.size());
        return core_->write(std::nullopt, payload, std::move(acknowledged));
    }

    Result<bool> try_write(std::string_view routing_key, std::string_view payload, Acknowledged acknowledged) override {
        client_.drains.note_write(*drain_);
        if (core_->is_topic()) return core_->write_record({routing_key, payload}, std::move(acknowledged), false);
        return core_->try_write(routing_position(routing_key), payload, std::move(acknowledged), routing_key);
    }

    Result<void> write_record(const EventRecord& record, Acknowledged acknowledged) override {
        prepare_write(record.key.value_or("").size() + record.value.value_or("").size());
        // The stream may just have become a topic. A callback must not wait for the answer.
        if (!core_->is_topic() && needs_topic(record) && !client_.home.is_here()) {
            MR_TRY_VOID(
                block_on<void>(client_.home, [this] { return core_->check_topic(client_.controller.normally()); }));
        }
        MR_TRY_VOID(core_->write_record(record, std::move(acknowledged)));
        return ok();
    }

    Result<bool> try_write_record(const EventRecord& record, Acknowledged acknowledged) override {
        client_.drains.note_write(*drain_);
        return core_->write_record(record, std::move(acknowledged), false);
    }

    void when_ready(Ready ready) override {
        if (ForkWatch::is_child()) return fire(ready);
        core_->staging().when_ready(posted(client_.home, std::move(ready)));
    }

    Result<void> write_and_wait(std::string_view routing_key, std::string_view payload) override {
        MR_TRY_VOID(not_at_home("write_and_wait"));
        struct Meeting {
            Mutex mutex;
            ConditionVariable arrived;
            std::optional<Result<void>> outcome MR_GUARDED_BY(mutex);
        };
        const auto meeting = std::make_shared<Meeting>();
        MR_TRY_VOID(write(routing_key, payload, [meeting](const Result<void>& stored) {
            {
                const MutexLock lock{meeting->mutex};
                meeting->outcome = stored;
            }
            // Under the lock, the caller would wake only to wait for that.
            meeting->arrived.notify_all();
        }));
        const MutexLock lock{meeting->mutex};
        const auto timeout = core_->staging().wait_timeout();
        const auto has_outcome = [&]() MR_REQUIRES(meeting->mutex) { return meeting->outcome.has_value(); };
        if (!meeting->arrived.wait(meeting->mutex, timeout, has_outcome)) return unacknowledged_after(timeout.value());
        return reported(*meeting->outcome);
    }

    void flush(std::function<void(const Result<void>&)> flushed) override {
        if (ForkWatch::is_child()) return flushed(forked_error());
        // Begin the flush here, so that it excludes later writes even if the coroutine starts late.
        const std::uint64_t flush = core_->staging().begin_flush();
        spawn(client_.runtime.executor,
              [&gate = client_.gate, drain = drain_, flush, flushed = std::move(flushed)]() mutable -> Task<void> {
                  // Once the client is closed, the flush ends at once and needs no pass.
                  const Result<Gate::Pass> pass = gate.enter();
                  const Result<void> outcome = co_await drain->core->flush(flush);
                  if (!outcome) drain->is_loss_known = true;
                  std::exchange(flushed, nullptr)(outcome);
              });
    }

    Result<void> flush() override { return wait_flushed("flush", std::nullopt); }
    Result<void> flush_within(std::chrono::milliseconds timeout) override { return wait_flushed("flush", timeout); }
    Result<void> close() override { return flush_and_stop(std::nullopt); }
    Result<void> close_within(std::chrono::milliseconds timeout) override { return flush_and_stop(timeout); }

    void abandon() override {
        if (ForkWatch::is_child()) return;
        drain_->is_loss_known = true;
        refuse_writes(*core_);
        // A callback runs in the middle of the writer's own work.
        if (client_.home.is_here()) return post(client_.runtime.executor, [drain = drain_] { drain->give_up(); });
        (void)block_on<void>(client_.home, [this]() -> Task<Result<void>> {
            drain_->give_up();
            co_return ok();
        });
    }

    Stats stats() const override { return ForkWatch::is_child() ? Stats{} : core_->stats(); }

    Result<void> note_time(std::int64_t time) override {
        MR_TRY_VOID(not_at_home("note_time"));
        return block_on<void>(client_.home, [this, time] { return core_->note_time(time); });
    }

private:
    Result<void> wait_flushed(std::string_view call, std::optional<std::chrono::milliseconds> timeout) {
        MR_TRY_VOID(not_at_home(call));
        Staging& staging = core_->staging();
        Result<void> flushed = staging.wait_flushed(staging.begin_flush(), timeout);
        // After a timeout the writer goes on, and may still lose events of which the program has not heard.
        return staging.failure() ? reported(std::move(flushed)) : flushed;
    }

    Result<void> flush_and_stop(std::optional<std::chrono::milliseconds> timeout) {
        MR_TRY_VOID(not_at_home("close"));
        // Refuse new writes first, so that every accepted event is either flushed or reported as lost.
        refuse_writes(*core_);
        const Result<void> flushed = wait_flushed("close", timeout);
        // Stopping calls the controller, which may be away too. The destructor does that in the background.
        if (timeout || (!flushed && flushed.error().is(ErrorCode::kTimedOut))) {
            abandon();
            return flushed;
        }
        (void)block_on<bool>(client_.home, [this]() -> Task<Result<bool>> {
            co_await core_->stop();
            co_return true;
        });
        return flushed;
    }

    Result<void> not_at_home(std::string_view call) const {
        MR_TRY_VOID(check_not_forked());
        if (!client_.home.is_here()) return ok();
        return Error{ErrorCode::kFailedPrecondition,
                     std::string{call} + "() called from a callback would wait for itself"};
    }

    // If the stream has just become a topic, write() should refuse a large event, because a later refusal ends the
    // writer. A callback cannot ask, and an error only leaves the refusal to the store.
    void prepare_write(std::size_t bytes) {
        if (bytes > wire::kMaxRecordFrameBytes - wire::kRecordFixedBytes && !core_->is_topic())
            (void)block_on<void>(client_.home, [this] { return core_->check_topic(client_.controller.briefly()); });
        client_.drains.note_write(*drain_);
    }

    Result<void> reported(Result<void> outcome) {
        if (!outcome) drain_->is_loss_known = true;
        return outcome;
    }

    ClientCore& client_;
    const std::shared_ptr<void> client_owner_ = client_.owner.lock();
    const std::shared_ptr<EventDrain> drain_;
    WriterCore* const core_ = drain_->core.get();
};

}  // namespace

Task<void> EventDrain::flush() {
    refuse_writes(*core);
    (void)co_await core->flush(core->staging().begin_flush());
}

void EventDrain::give_up() {
    const std::optional<Error> failure = core->staging().failure();
    core->abandon();
    const std::uint64_t failed = core->staging().totals().failed_events;
    if (failed == 0 || is_loss_known.exchange(true)) return;
    MR_LOG_ERROR("a writer has ended with unacknowledged events, which may be lost",
                 {"stream", core->stream().to_string()}, {"events", failed},
                 {"cause", failure ? failure->detail() : "no acknowledgement came in time"},
                 {"advice", "call close(), which waits longer and returns the outcome"});
}

Result<std::unique_ptr<EventWriter>> make_event_writer(ClientCore& client, StreamName stream, WriterOptions options) {
    MR_TRY(auto core, block_on<std::shared_ptr<WriterCore>>(
                          client.home, [&client, stream, options]() -> Task<Result<std::shared_ptr<WriterCore>>> {
                              co_return co_await WriterCore::open(client, stream, options);
                          }));
    return wrap_writer(client, std::make_shared<EventDrain>(std::move(core)));
}

std::unique_ptr<EventWriter> wrap_writer(ClientCore& client, std::shared_ptr<EventDrain> drain) {
    return std::make_unique<EventWriterFace>(client, std::move(drain));
}

}  // namespace millrace::client
