// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/store/far_logs.h"

#include <algorithm>

#include "common/base/crc32c_pieces.h"
#include "common/runtime/crossing.h"
#include "common/runtime/gate.h"
#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"

namespace millrace::segmentstore {

namespace {

using log::DurableLog;
using log::Index;

// The near side of one log. Thread rule: the loop of the logs.
class HomeLog {
public:
    HomeLog(std::unique_ptr<DurableLog> log, const std::function<bool()>& refusing)
        : log_{std::move(log)}, refusing_{refusing} {}

    DurableLog& log() { return *log_; }

    // `turn` counts the caller's appends from 0, and `refusals_seen` counts the kNoSpace results that it has got.
    Task<Result<Index>> append(std::vector<Bytes> body, std::uint32_t crc, std::uint64_t turn,
                               std::uint64_t refusals_seen) {
        // While the journal refuses entries, an earlier append may have been refused without knowing it yet.
        while (turn != next_turn_ || (in_flight_ > 0 && refusing_ && refusing_())) co_await changed_.wait();
        ++next_turn_;
        changed_.notify_all();
        // The caller has sent this entry before it learned of a refusal. The entry must not take the refused one's
        // index.
        if (refusals_seen < refusals_ && !MR_MUTANT("loops.overtake_refused_entry")) {
            MR_PROBE("loops.entry_behind_refused_one");
            ++refusals_;
            co_return Error{ErrorCode::kNoSpace, "the journal has refused an earlier entry of this log"};
        }
        ++in_flight_;
        Result<Index> appended = co_await log_->append_checksummed(std::move(body), crc);
        --in_flight_;
        if (!appended && appended.error().is(ErrorCode::kNoSpace)) ++refusals_;
        changed_.notify_all();
        co_return appended;
    }

private:
    const std::unique_ptr<DurableLog> log_;
    const std::function<bool()>& refusing_;
    std::uint64_t next_turn_ = 0;
    std::uint64_t refusals_ = 0;
    std::size_t in_flight_ = 0;
    Signal changed_;
};

// Keeps a copy of the log's position. Only its own calls change that position, so the copy is always current.
class FarLog final : public DurableLog {
public:
    // Call this on the loop of the logs.
    FarLog(Executor home, std::unique_ptr<HomeLog> at_home)
        : home_{std::move(home)},
          at_home_{std::move(at_home)},
          first_{at_home_->log().first()},
          next_{at_home_->log().next()},
          epoch_{at_home_->log().epoch()},
          anchor_{at_home_->log().anchor()},
          has_lost_tail_{at_home_->log().has_lost_tail()},
          is_exclusive_{at_home_->log().is_exclusive()},
          writes_here_{at_home_->log().writes_on_far_loop()} {}

    Index first() const override { return first_; }
    Index next() const override { return next_; }
    OwnerEpoch epoch() const override { return epoch_; }
    const Bytes& anchor() const override { return anchor_; }
    bool has_lost_tail() const override { return has_lost_tail_; }
    bool is_exclusive() const override { return is_exclusive_; }

    Task<Result<Index>> append(std::vector<Bytes> body) override {
        const std::uint32_t crc = writes_here_ ? 0 : crc32c_of_pieces(body);
        return append_checksummed(std::move(body), crc);
    }

    Task<Result<Index>> append_checksummed(std::vector<Bytes> body, std::uint32_t crc) override {
        MR_CO_TRY(const Gate::Pass pass, gate_.enter());
        Task<Result<Index>> appending =
            writes_here_
                ? at_home_->log().append(std::move(body))
                : on(home_, [&log = *at_home_, body = std::move(body), crc, turn = turns_++,
                             seen = refusals_]() mutable { return log.append(std::move(body), crc, turn, seen); });
        Result<Index> appended = co_await std::move(appending);
        if (appended)
            next_ = std::max(next_, Index{appended->number() + 1});
        else if (appended.error().is(ErrorCode::kNoSpace))
            ++refusals_;
        co_return appended;
    }

    Task<Result<Bytes>> read(Index index, std::size_t offset, std::size_t length) override {
        MR_CO_TRY(const Gate::Pass pass, gate_.enter());
        co_return co_await on(home_, [&] { return at_home_->log().read(index, offset, length); });
    }

    Task<Result<void>> truncate(Index first_needed, Bytes anchor) override {
        MR_CO_TRY(const Gate::Pass pass, gate_.enter());
        MR_CO_TRY_VOID(co_await on(home_, [&] { return at_home_->log().truncate(first_needed, anchor); }));
        first_ = first_needed;
        anchor_ = std::move(anchor);
        co_return ok();
    }

    Task<Result<void>> confirm_ownership() override {
        MR_CO_TRY(const Gate::Pass pass, gate_.enter());
        if (is_exclusive_) co_return ok();
        if (writes_here_) co_return co_await at_home_->log().confirm_ownership();
        co_return co_await on(home_, [&] { return at_home_->log().confirm_ownership(); });
    }

    Task<void> close() override {
        if (!at_home_) co_return;
        // A log on other servers may have lost its quorum. Only closing it ends the calls that wait then.
        gate_.shut();
        if (is_exclusive_) co_await gate_.close();
        (void)co_await on(home_, [&log = at_home_->log()]() -> Task<bool> {
            co_await log.close();
            co_return true;
        });
        co_await gate_.close();
        (void)co_await on(home_, [destroyed_at_home = std::move(at_home_)]() -> Task<bool> { co_return true; });
    }

private:
    const Executor home_;
    std::unique_ptr<HomeLog> at_home_;
    Index first_;
    Index next_;
    const OwnerEpoch epoch_;
    Bytes anchor_;
    const bool has_lost_tail_;
    const bool is_exclusive_;
    const bool writes_here_;
    std::uint64_t turns_ = 0;
    std::uint64_t refusals_ = 0;
    Gate gate_;
};

}  // namespace

Task<Result<std::unique_ptr<DurableLog>>> FarLogs::take_over(ContainerId id) {
    const Executor here = co_await this_executor();
    co_return co_await on(home_, [&]() -> Task<Result<std::unique_ptr<DurableLog>>> {
        MR_CO_TRY(std::unique_ptr<DurableLog> log, co_await logs_.take_over_for(id, here));
        std::unique_ptr<DurableLog> far =
            std::make_unique<FarLog>(home_, std::make_unique<HomeLog>(std::move(log), refusing_));
        co_return far;
    });
}

}  // namespace millrace::segmentstore
