// SPDX-License-Identifier: Apache-2.0
//
// The public, blocking wrapper around WriterCore. Any thread may call it.
#include "client/writer/event_writer.h"

#include <optional>
#include <utility>

#include "client/writer/record_frames.h"
#include "common/model/routing_hash.h"

namespace millrace::client {

namespace {

class EventWriterFace final : public EventWriter {
public:
    EventWriterFace(ClientCore& client, std::shared_ptr<WriterCore> core) : client_{client}, core_{std::move(core)} {}

    ~EventWriterFace() override { stop(); }

    Result<void> write(std::string_view routing_key, std::string_view payload, Acknowledged acknowledged) override {
        if (core_->is_topic()) return write_record({routing_key, payload}, std::move(acknowledged));
        return core_->write(routing_position(routing_key), payload, std::move(acknowledged), routing_key);
    }

    Result<void> write_unkeyed(std::string_view payload, Acknowledged acknowledged) override {
        return core_->write(std::nullopt, payload, std::move(acknowledged));
    }

    Result<bool> try_write(std::string_view routing_key, std::string_view payload, Acknowledged acknowledged) override {
        if (core_->is_topic()) return core_->write_record({routing_key, payload}, std::move(acknowledged), false);
        return core_->try_write(routing_position(routing_key), payload, std::move(acknowledged), routing_key);
    }

    Result<void> write_record(const EventRecord& record, Acknowledged acknowledged) override {
        // The stream may just have become a topic. A callback must not wait for the answer.
        if (!core_->is_topic() && needs_topic(record) && !client_.home.is_here()) {
            MR_TRY_VOID(
                block_on<void>(client_.home, [this] { return core_->check_topic(client_.controller.normally()); }));
        }
        MR_TRY_VOID(core_->write_record(record, std::move(acknowledged)));
        return ok();
    }

    Result<void> write_and_wait(std::string_view routing_key, std::string_view payload) override {
        MR_TRY_VOID(not_at_home("write_and_wait"));
        struct Meeting {
            Mutex mutex;
            Condition arrived;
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
        while (!meeting->outcome) meeting->arrived.wait(meeting->mutex);
        return *meeting->outcome;
    }

    void flush(std::function<void(const Result<void>&)> flushed) override {
        // Begin the flush here, so that it excludes later writes even if the coroutine starts late.
        const std::uint64_t flush = core_->staging().begin_flush();
        client_.gate.spawn(client_.runtime.executor,
                           [core = core_, flush, flushed = std::move(flushed)]() -> Task<void> {
                               flushed(co_await core->flush(flush));
                           });
    }

    Result<void> flush() override {
        MR_TRY_VOID(not_at_home("flush"));
        Staging& staging = core_->staging();
        return staging.wait_flushed(staging.begin_flush());
    }

    Result<void> close() override {
        MR_TRY_VOID(not_at_home("close"));
        Staging& staging = core_->staging();
        // Refuse new writes first, so that every accepted event is either flushed or reported as lost.
        staging.refuse(Error{ErrorCode::kClosed, "the writer is closed"});
        auto flushed = staging.wait_flushed(staging.begin_flush());
        stop();
        return flushed;
    }

    Stats stats() const override { return core_->stats(); }

    Result<void> note_time(std::int64_t time) override {
        MR_TRY_VOID(not_at_home("note_time"));
        return block_on<void>(client_.home, [core = core_, time] { return core->note_time(time); });
    }

private:
    Result<void> not_at_home(std::string_view call) const {
        if (!client_.home.is_here()) return ok();
        return Error{ErrorCode::kFailedPrecondition,
                     std::string{call} + "() called from a callback would wait for itself"};
    }

    void stop() {
        if (client_.home.is_here()) {
            // A callback is destroying the writer and must not block, so stop in the background.
            client_.gate.spawn(client_.runtime.executor, [core = core_]() -> Task<void> { co_await core->stop(); });
            return;
        }
        (void)block_on<bool>(client_.home, [core = core_]() -> Task<Result<bool>> {
            co_await core->stop();
            co_return true;
        });
    }

    ClientCore& client_;
    const std::shared_ptr<WriterCore> core_;
};

}  // namespace

Result<std::unique_ptr<EventWriter>> make_event_writer(ClientCore& client, StreamName stream, WriterOptions options) {
    MR_TRY(auto core, block_on<std::shared_ptr<WriterCore>>(
                          client.home, [&client, stream, options]() -> Task<Result<std::shared_ptr<WriterCore>>> {
                              co_return co_await WriterCore::open(client, stream, options);
                          }));
    return wrap_writer(client, std::move(core));
}

std::unique_ptr<EventWriter> wrap_writer(ClientCore& client, std::shared_ptr<WriterCore> core) {
    return std::make_unique<EventWriterFace>(client, std::move(core));
}

}  // namespace millrace::client
