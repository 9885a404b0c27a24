// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/bookie/local_connection.h"

#include <utility>

#include "segmentstore/log/ledger/bookie_connection.h"
#include "segmentstore/log/ledger/bookie_errors.h"

namespace millrace::bookie {

namespace {

class LocalConnection final : public ledger::BookieConnection, public std::enable_shared_from_this<LocalConnection> {
public:
    LocalConnection(Runtime runtime, BookieId bookie, std::shared_ptr<SharedStore> store)
        : runtime_{runtime}, bookie_{std::move(bookie)}, store_{runtime.executor, std::move(store)} {}

    const BookieId& bookie() const override { return bookie_; }
    bool is_open() const override { return !over_ && !store_.stopped(); }
    void close() override { end("it was closed"); }

    void begin_add(LedgerId id, EntryId entry, std::vector<Bytes> encoded, Purpose purpose, Added done) override {
        Done answer = watched([this, id, entry, done = std::move(done)](std::optional<Found> found) mutable {
            if (!found) return done(over().with_unknown_fate());
            if (found->status == Status::kOk) return done(ok());
            done(ledger::refusal(bookie_, {bookkeeper::Operation::kAddEntry, 0, found->status, id, entry, {}}));
        });
        const auto kind = purpose == Purpose::kMakesRoom ? LedgerStore::Add::kMakesRoom : LedgerStore::Add::kOrdinary;
        if (answer) store_.add(id, entry, std::move(encoded), kind, std::move(answer));
    }

    Task<Result<ledger::Entry>> read(LedgerId id, EntryId entry, ledger::Fence fence) override {
        const auto self = shared_from_this();
        OneShot<std::optional<Found>> done;
        if (Done answer = watched([&done](std::optional<Found> found) { done.set(std::move(found)); }))
            store_.call([id, entry, fence](LedgerStore& store) { return store.read(id, entry, fence); },
                        std::move(answer));
        const std::optional<Found> found = co_await done.wait();
        if (!found) co_return over();
        if (found->status == Status::kOk) co_return bookkeeper::decode_entry(found->entry);
        co_return ledger::refusal(bookie_, {bookkeeper::Operation::kReadEntry, 0, found->status, id, entry, {}});
    }

private:
    using Found = LedgerStore::Found;
    using Done = StoreCalls::Done;
    struct Call {
        MonotonicTime began;
        Done done;  // gets nothing if the connection is over
    };

    // Returns what the store must call, or nothing if the connection is over. `done` may run before the store's answer.
    Done watched(Done done) {
        if (over_) {
            fail(std::move(done));
            return nullptr;
        }
        const MonotonicTime now = runtime_.clock.now();
        calls_.emplace_hint(calls_.end(), ++last_call_, Call{now, std::move(done)});
        if (!watch_) watch_until(now + ledger::kAnswerLimit, 0);
        return [self = shared_from_this(), number = last_call_](std::optional<Found> found) {
            if (!found) return self->end("the bookie has stopped");
            if (auto waiting = self->calls_.extract(number)) waiting.mapped().done(std::move(found));
        };
    }

    // The caller may be in the middle of a change, so it learns of the failure later.
    void fail(Done done) {
        post(runtime_.executor, [self = shared_from_this(), done = std::move(done)]() mutable { done(std::nullopt); });
    }

    // One timer watches the oldest call. An overdue call gets a second look, since the whole process may have been
    // paused while the disk finished.
    void watch_until(MonotonicTime when, std::uint64_t overdue) {
        watch_ = runtime_.clock.schedule(when, runtime_.executor, [weak = weak_from_this(), overdue] {
            if (const auto self = weak.lock(); self && !self->over_) self->check_calls(overdue);
        });
    }

    void check_calls(std::uint64_t overdue) {
        constexpr std::chrono::milliseconds kSecondLook{200};
        watch_.reset();
        if (calls_.empty()) return;
        const auto& [number, oldest] = *calls_.begin();
        const MonotonicTime now = runtime_.clock.now(), limit = oldest.began + ledger::kAnswerLimit;
        if (number == overdue) {
            end("its disk has not answered for " + std::to_string(ledger::kAnswerLimit.count()) + " s");
        } else if (now >= limit) {
            watch_until(now + kSecondLook, number);
        } else {
            watch_until(limit, 0);
        }
    }

    void end(std::string reason) {
        if (over_) return;
        over_ = std::move(reason);
        if (watch_) runtime_.clock.cancel(*watch_);
        for (auto& [number, call] : std::exchange(calls_, {})) fail(std::move(call.done));
    }

    Error over() const {
        return {ErrorCode::kUnavailable, "the connection to bookie " + bookie_ + " in this process is over: " + *over_};
    }

    Runtime runtime_;
    const BookieId bookie_;
    StoreCalls store_;
    std::optional<std::string> over_;  // why the connection ended
    std::uint64_t last_call_ = 0;
    std::map<std::uint64_t, Call> calls_;  // oldest first
    std::optional<Clock::TimerId> watch_;
};

}  // namespace

std::shared_ptr<ledger::BookieConnection> make_local_connection(Runtime runtime, BookieId bookie,
                                                                std::shared_ptr<SharedStore> store) {
    return std::make_shared<LocalConnection>(runtime, std::move(bookie), std::move(store));
}

}  // namespace millrace::bookie
