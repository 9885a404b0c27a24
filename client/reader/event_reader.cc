// SPDX-License-Identifier: Apache-2.0
//
// The public, blocking wrapper around ReaderCore. Any thread may call it.
#include "client/reader/event_reader.h"

#include <algorithm>
#include <utility>

#include "client/bridge/home_object.h"
#include "client/group/frontier.h"
#include "client/reader/consumer.h"

namespace millrace::client {

namespace {

class EventReaderFace final : public EventReader, public KeptAfterFork<EventReaderFace> {
public:
    EventReaderFace(ClientCore& client, std::shared_ptr<ReaderCore> core)
        : client_{client},
          core_{std::move(core)},
          consumer_{core_->handover(), core_->start_position(), [this] { resume(); }} {}

    ~EventReaderFace() override {
        end_awaits();
        core_->handover().when_ready({}, false);
        end_at_home(client_, [core = core_] { return core->stop(); });
    }

    Result<Next> next(std::chrono::milliseconds timeout) override {
        if (ForkWatch::is_child()) return forked_error();
        // Cap the timeout so that the sum below cannot overflow.
        constexpr std::chrono::milliseconds kLongest = std::chrono::hours{24 * 365};
        Clock& clock = client_.runtime.clock;
        std::optional<MonotonicTime> end;  // the clock is read only when there is nothing to return
        while (true) {
            {
                const MutexLock lock{mutex_};
                if (consumer_.has_event()) return consumer_.take_event();
                if (auto next = consumer_.poll()) return std::move(*next);
            }
            const MonotonicTime now = clock.now();
            if (!end) end = now + std::clamp(timeout, std::chrono::milliseconds{0}, kLongest);
            if (now >= *end || core_->handover().take_interrupt()) return Next{};
            if (client_.home.is_here()) {
                return Error{ErrorCode::kFailedPrecondition, "next() called from a callback would wait for itself"};
            }
            auto items = core_->handover().take(*end - now);
            const MutexLock lock{mutex_};
            consumer_.add(std::move(items));
        }
    }

    Position position() const override {
        const MutexLock lock{mutex_};
        return consumer_.position();
    }

    void when_ready(Ready ready) override {
        if (ForkWatch::is_child()) return fire(ready);
        const MutexLock lock{mutex_};
        core_->handover().when_ready(posted(client_.home, std::move(ready)), !consumer_.is_idle());
    }
    void interrupt() override {
        if (!ForkWatch::is_child()) core_->handover().interrupt();
    }
    ReaderStats stats() const override { return ForkWatch::is_child() ? ReaderStats{} : core_->stats(); }

    Result<std::int64_t> lag() override {
        return block_on<std::int64_t>(client_.home, [this, from = position()]() -> Task<Result<std::int64_t>> {
            MR_CO_TRY(group::Frontier frontier, co_await group::find_frontier(client_, from.stream, from.offsets, {}));
            co_return co_await group::bytes_after(client_, from.stream, std::move(frontier), {});
        });
    }

private:
    void resume() {
        post(client_.runtime.executor, [core = core_] { core->resume(); });
    }

    ClientCore& client_;
    const std::shared_ptr<void> client_owner_ = client_.owner.lock();
    const std::shared_ptr<ReaderCore> core_;
    mutable Mutex mutex_;
    Consumer consumer_ MR_GUARDED_BY(mutex_);
};

}  // namespace

Result<std::unique_ptr<EventReader>> make_event_reader(ClientCore& client, StreamName stream, ReaderOptions options,
                                                       ReadKeys keys, std::optional<wire::RecordFilter> filter) {
    MR_TRY(auto core,
           block_on<std::shared_ptr<ReaderCore>>(
               client.home, [&client, stream, options, keys, filter]() -> Task<Result<std::shared_ptr<ReaderCore>>> {
                   co_return co_await ReaderCore::open(client, stream, options, keys, filter);
               }));
    return std::unique_ptr<EventReader>{std::make_unique<EventReaderFace>(client, std::move(core))};
}

}  // namespace millrace::client
