// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/loop_bookies.h"

#include <algorithm>
#include <deque>
#include <utility>

#include "common/runtime/crossing.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "common/telemetry/log.h"
#include "segmentstore/log/ledger/bookie_connection.h"
#include "segmentstore/log/ledger/ledger_header.h"

namespace millrace::ledger {

// Only the main loop calls the trunk, or drops the last reference to it.
class LoopBookies::Link final : public BookieConnection, public std::enable_shared_from_this<Link> {
public:
    Link(LoopBookies& loop, BookieId bookie, ConnectionPtr trunk)
        : loop_{loop}, bookie_{std::move(bookie)}, trunk_{std::move(trunk)} {}

    const BookieId& bookie() const override { return bookie_; }
    bool is_open() const override { return trunk_ != nullptr; }
    const BookieConnection* trunk() const { return trunk_.get(); }

    void begin_add(LedgerId ledger, EntryId entry, std::vector<Bytes> encoded, Purpose purpose, Added done) override {
        // The entries of a takeover start no handshakes, which would delay the other takeovers.
        if (wants_lane() && entry.number() > kFirstEntry.number() + static_cast<std::int64_t>(kWindow)) dial();
        waiting_.push_back({ledger, entry, std::move(encoded), purpose, std::move(done)});
        send_waiting();
    }

    Task<Result<Entry>> read(LedgerId ledger, EntryId entry, Fence fence) override {
        const auto self = shared_from_this();
        if (!is_open()) co_return over();
        Result<Entry> found =
            co_await on(loop_.main_, [&, trunk = trunk_] { return trunk->read(ledger, entry, fence); });
        if (!found && ends_connection(found.error())) close();
        co_return found;
    }

    // An idle trunk would not notice that its bookie is silent, and the main loop would choose that bookie again.
    void close() override {
        if (lane_) lane_->close();
        if (trunk_) post(loop_.main_, [trunk = std::exchange(trunk_, nullptr)] { trunk->close(); });
    }

    void tick() {
        if (ticks_left_ > 0) --ticks_left_;
        if (lane_ && on_lane_ == 0 && ticks_left_ == 0) std::exchange(lane_, nullptr)->close();
    }

private:
    struct Add {
        LedgerId ledger;
        EntryId entry;
        std::vector<Bytes> encoded;
        Purpose purpose;
        Added done;
    };

    // On the main thread a crossing is cheap, while the answer on a lane would have to wake another thread.
    bool wants_lane() const { return !loop_.loops_.shares_main_thread(); }

    // The route changes only while it is empty, so that no entry overtakes another.
    void send_waiting() {
        for (; !waiting_.empty(); waiting_.pop_front()) {
            if (lane_ && on_lane_ == 0 && !lane_->is_open()) std::exchange(lane_, nullptr)->close();
            const bool takes_lane = lane_ && (wants_lane() || on_lane_ > 0);
            if (takes_lane && on_trunk_ > 0) return;
            send(std::move(waiting_.front()), takes_lane);
        }
    }

    void send(Add add, bool takes_lane) {
        if (!is_open())
            return post(loop_.runtime_.executor,
                        [done = std::move(add.done), error = over()]() mutable { done(error); });
        std::size_t& under_way = takes_lane ? on_lane_ : on_trunk_;
        ++under_way;
        add.done = [self = shared_from_this(), &under_way, done = std::move(add.done)](Result<void> added) mutable {
            --under_way;
            if (!added && ends_connection(added.error())) self->close();
            self->send_waiting();
            done(std::move(added));
        };
        if (takes_lane) {
            MR_PROBE("ledger.entry_takes_lane");
            ticks_left_ = kLaneTicks;
            return lane_->begin_add(add.ledger, add.entry, std::move(add.encoded), add.purpose, std::move(add.done));
        }
        loop_.to_main_.send([trunk = trunk_, back = loop_.from_main_, add = std::move(add)]() mutable {
            auto answer = [back, done = std::move(add.done)](Result<void> added) mutable {
                back.send([done = std::move(done), added = std::move(added)]() mutable { done(std::move(added)); });
            };
            trunk->begin_add(add.ledger, add.entry, std::move(add.encoded), add.purpose, std::move(answer));
        });
    }

    void dial() {
        if (lane_ || ticks_left_ > 0 || std::exchange(dials_, true)) return;
        loop_.gate_.spawn(loop_.runtime_.executor, [self = shared_from_this()] { return self->open_lane(); });
    }

    Task<void> open_lane() {
        if (!is_open()) co_return;
        const LaneSite site{loop_.runtime_, loop_.gate_, loop_.loops_.move};
        const auto lane = co_await on(loop_.main_, [&] { return loop_.main_bookies_.open_lane(bookie_, site); });
        // The writers' checks of a member (R5) hold for the process behind the trunk. If that still answers, the bookie
        // has not restarted before the lane reached it.
        if (lane && !MR_MUTANT("ledger.lane_unproven")) (void)co_await read(kProbedLedger, EntryId{0}, Fence::kNo);
        dials_ = false;
        ticks_left_ = kLaneTicks;
        if (lane) lane_ = *lane;
        if (!is_open()) co_return close();
        if (!lane && !lane.error().is(ErrorCode::kUnsupported))
            MR_LOG_INFO("a loop writes through the main loop", {"bookie", bookie_}, {"reason", lane.error().detail()});
    }

    Error over() const { return {ErrorCode::kUnavailable, "the connection to bookie " + bookie_ + " is over"}; }

    LoopBookies& loop_;
    const BookieId bookie_;
    ConnectionPtr trunk_;  // null once closed
    ConnectionPtr lane_;
    bool dials_ = false;
    int ticks_left_ = 0;  // until the lane closes, or the next attempt may begin
    std::size_t on_trunk_ = 0;
    std::size_t on_lane_ = 0;
    std::deque<Add> waiting_;
};

LoopBookies::LoopBookies(Runtime loop, const loops::OtherLoops& loops, Executor main, Bookies& bookies,
                         BookieWatch& watch, std::chrono::nanoseconds max_wait)
    : runtime_{std::move(loop)},
      loops_{loops},
      watch_{runtime_, *this, max_wait, &watch},
      main_{std::move(main)},
      main_bookies_{bookies},
      main_watch_{watch} {}

// Asks the main loop each time, because only that knows whether the bookie has moved, or its node was evicted.
Task<Result<ConnectionPtr>> LoopBookies::connect(BookieId bookie, Deadline) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    const auto connect_trunk = [&]() -> Task<Result<ConnectionPtr>> {
        Result<ConnectionPtr> trunk = co_await main_watch_.connect(bookie);
        if (trunk) trunks_[bookie] = *trunk;
        co_return trunk;
    };
    MR_CO_TRY(ConnectionPtr trunk, co_await on(main_, connect_trunk));
    std::shared_ptr<Link>& link = links_[bookie];
    if (link && link->trunk() != trunk.get()) link->close();
    if (!link || !link->is_open()) link = std::make_shared<Link>(*this, bookie, std::move(trunk));
    trunk = nullptr;
    if (gate_.closed()) link->close();
    co_return ConnectionPtr{link};
}

void LoopBookies::tick_on_main() {
    if (trunks_.empty()) return;
    std::vector<const BookieConnection*> ended;
    std::erase_if(trunks_, [&ended](const auto& one) {
        if (!one.second->is_open()) ended.push_back(one.second.get());
        return !one.second->is_open();
    });
    post(runtime_.executor, [this, ended = std::move(ended)] {
        for (const auto& [bookie, link] : links_)
            std::ranges::count(ended, link->trunk()) > 0 ? link->close() : link->tick();
        std::erase_if(links_, [](const auto& one) { return !one.second->is_open(); });
    });
}

Task<void> LoopBookies::close() {
    (void)co_await on(runtime_.executor, [this]() -> Task<bool> {
        gate_.shut();
        for (const auto& [bookie, link] : links_) link->close();
        co_await watch_.close();
        co_await gate_.close();
        links_.clear();
        co_return true;
    });
    trunks_.clear();
}

}  // namespace millrace::ledger
