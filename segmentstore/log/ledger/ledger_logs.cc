// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/ledger_logs.h"

#include <algorithm>
#include <deque>
#include <map>
#include <utility>

#include "common/base/check.h"
#include "common/runtime/gate.h"
#include "segmentstore/log/ledger/ledger_log.h"
#include "segmentstore/log/ledger/loop_bookies.h"

namespace millrace::ledger {

namespace {

class LedgerLogsImpl final : public LedgerLogs {
public:
    LedgerLogsImpl(Runtime runtime, LogRecords& records, Bookies& bookies, LedgerLogsOptions options)
        : runtime_{std::move(runtime)},
          records_{records},
          options_{std::move(options)},
          watch_{runtime_, bookies, options_.member_timeout},
          context_{runtime_, watch_, options_} {
        MR_CHECK(options_.ack_quorum > 1 && options_.ack_quorum <= options_.copies);
        watch_.start();
        if (options_.loops == nullptr) return;
        for (const Runtime& loop : options_.loops->runtimes)
            loops_.emplace_back(loop, *options_.loops, runtime_.executor, bookies, watch_, options_.member_timeout);
    }

    Task<Result<std::unique_ptr<log::DurableLog>>> take_over(ContainerId id) override {
        return take_over_for(id, runtime_.executor);
    }

    Task<Result<std::unique_ptr<log::DurableLog>>> take_over_for(ContainerId id, Executor loop) override {
        MR_CO_TRY(const Gate::Pass pass, gate_.enter());
        if (!living_->try_emplace(id, nullptr).second)
            co_return Error{ErrorCode::kFailedPrecondition, "this process has log " + to_string(id) + " already"};
        std::shared_ptr<void> lease{nullptr, [living = living_, id](void*) { living->erase(id); }};
        MR_CO_TRY(auto record, co_await claim(id));
        auto log = std::make_unique<LedgerLog>(context_, context_of(loop), id, std::move(record), std::move(lease));
        (*living_)[id] = log.get();
        opening_.push_back(log.get());
        if (gate_.closed()) log->abandon();
        const Result<void> recovered = co_await log->recover();
        std::erase(opening_, log.get());
        if (recovered) co_return std::unique_ptr<log::DurableLog>{std::move(log)};
        log->abandon();
        co_await log->close();
        co_return recovered.error();
    }

    std::string trouble() const override {
        if (lacks_bookies_ > 0) {
            const std::string missing = watch_.missing();
            return "a log needs " + std::to_string(options_.ack_quorum) + " bookies; " +
                   (missing.empty() ? "none is registered" : "missing: " + missing);
        }
        for (const auto& [id, log] : *living_)
            if (std::string text = log != nullptr ? log->trouble() : ""; !text.empty()) return text;
        return opening_.empty() && claiming_ == 0 ? "" : records_.trouble();
    }

    void erase() override {
        for (const auto& [id, log] : *living_)
            if (log != nullptr) log->erase();
    }

    std::string erasure_obstacle() const override {
        for (const auto& [id, log] : *living_)
            if (log != nullptr && log->is_erasing()) return "log " + to_string(id) + " still has old ledgers";
        return "";
    }

    Activity activity() const override {
        Activity all;
        if (lacks_bookies_ > 0) all.waiting_since = MonotonicTime::min();
        for (const auto& [id, log] : *living_) {
            if (log == nullptr) continue;
            all.committed_at = std::max(all.committed_at, log->committed_at());
            if (const auto since = log->waiting_since())
                all.waiting_since = std::min(*since, all.waiting_since.value_or(*since));
        }
        return all;
    }

    MonotonicTime progressed_at(ContainerId id) const override {
        const auto log = living_->find(id);
        return log == living_->end() || log->second == nullptr ? MonotonicTime::min() : log->second->progressed_at();
    }

    void yield_log(ContainerId id, bool ends_reads) override {
        const auto log = living_->find(id);
        if (log != living_->end() && log->second != nullptr) log->second->give_way(ends_reads);
    }

    std::uint32_t under_replicated() const override {
        return static_cast<std::uint32_t>(std::ranges::count_if(
            *living_, [](const auto& one) { return one.second != nullptr && one.second->lacks_copies(); }));
    }

    std::uint32_t unspread() const override {
        return static_cast<std::uint32_t>(std::ranges::count_if(
            *living_, [](const auto& one) { return one.second != nullptr && one.second->is_unspread(); }));
    }

    std::uint32_t logs_on(const std::function<bool(const BookieId&)>& matches) const override {
        return static_cast<std::uint32_t>(std::ranges::count_if(
            *living_, [&](const auto& one) { return one.second != nullptr && one.second->has_member(matches); }));
    }

    std::set<ContainerId> fenced() const override {
        std::set<ContainerId> ids;
        for (const auto& [id, log] : *living_)
            if (log != nullptr && log->is_fenced()) ids.insert(id);
        return ids;
    }

    Task<Result<void>> confirm_ownership(ContainerId id) override {
        const auto log = living_->find(id);
        if (log == living_->end() || log->second == nullptr || std::ranges::count(opening_, log->second) > 0)
            co_return Error{ErrorCode::kNotFound, "log " + to_string(id) + " is not open here"};
        co_return co_await log->second->confirm_from_main();
    }

    Task<void> close() override {
        gate_.shut();
        closing_.notify_all();
        records_.close();
        for (LedgerLog* log : opening_) log->abandon();
        co_await gate_.close();
        co_await watch_.close();
        for (LoopBookies& loop : loops_) co_await loop.close();
    }

private:
    static constexpr std::chrono::milliseconds kRetry{500};

    LedgerContext context_of(const Executor& executor) {
        for (LoopBookies& loop : loops_)
            if (loop.runtime().executor == executor) return {loop.runtime(), loop.watch(), options_};
        return context_;
    }

    // Sheds a quarter more than it must, so that the logs do not take turns at every tick.
    void limit_space() {
        std::uint64_t all = 0;
        std::uint64_t staying = 0;
        std::vector<std::pair<std::uint64_t, LedgerLog*>> candidates;
        for (const auto& [id, log] : *living_) all += log != nullptr ? log->held_bytes() : 0;
        if (all <= options_.all_bytes_max) return;
        for (const auto& [id, log] : *living_) {
            if (log != nullptr && !log->is_shedding()) staying += candidates.emplace_back(log->held_bytes(), log).first;
        }
        std::ranges::sort(candidates, std::greater{}, [](const auto& one) { return one.first; });
        for (const auto& [bytes, log] : candidates) {
            if (staying <= options_.all_bytes_max / 4 * 3) break;
            log->shed();
            staying -= bytes;
        }
    }

    Task<Result<std::unique_ptr<OwnedRecord>>> claim(ContainerId id) {
        while (!gate_.closed()) {
            std::vector<BookieId> members = co_await watch_.choose_reachable(options_.copies, options_.ack_quorum);
            Result<void> allowed = ok();
            if (options_.may_claim && !gate_.closed()) allowed = co_await options_.may_claim(id);
            if (options_.await_release && allowed && members.size() >= options_.ack_quorum) {
                allowed = co_await options_.await_release(id);
                // Bookies may have come or gone meanwhile.
                if (allowed) members = co_await watch_.choose_reachable(options_.copies, options_.ack_quorum);
            }
            if (gate_.closed()) break;
            if (!allowed && !allowed.error().is(ErrorCode::kUnavailable)) co_return allowed.error();
            const bool enough = members.size() >= options_.ack_quorum;
            if (enough && allowed) {
                ++claiming_;
                auto claimed = co_await records_.claim(id, std::move(members), options_.ack_quorum);
                --claiming_;
                if (claimed || !claimed.error().is(ErrorCode::kUnavailable)) co_return claimed;
            }
            (enough ? claiming_ : lacks_bookies_)++;
            const MonotonicTime again = runtime_.clock.now() + kRetry;
            while (!gate_.closed() && runtime_.clock.now() < again) co_await closing_.wait_until(runtime_.clock, again);
            (enough ? claiming_ : lacks_bookies_)--;
        }
        co_return Error{ErrorCode::kClosed, "the process ends"};
    }

    Runtime runtime_;
    LogRecords& records_;
    const LedgerLogsOptions options_;
    BookieWatch watch_;
    const LedgerContext context_;
    std::deque<LoopBookies> loops_;
    // Null while the log is being claimed. Shared with the leases of logs.
    using Living = std::map<ContainerId, LedgerLog*>;
    const std::shared_ptr<Living> living_ = std::make_shared<Living>();
    std::size_t claiming_ = 0;
    std::size_t lacks_bookies_ = 0;  // takeovers that cannot begin
    std::vector<LedgerLog*> opening_;
    const std::shared_ptr<void> ticker_ = watch_.every_tick([this] { limit_space(); });
    Signal closing_;
    Gate gate_;
};

}  // namespace

std::unique_ptr<LedgerLogs> make_ledger_logs(Runtime runtime, LogRecords& records, Bookies& bookies,
                                             LedgerLogsOptions options) {
    return std::make_unique<LedgerLogsImpl>(std::move(runtime), records, bookies, std::move(options));
}

}  // namespace millrace::ledger
