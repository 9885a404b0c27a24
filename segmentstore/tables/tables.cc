// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/tables/tables.h"

#include "common/telemetry/log.h"
#include "segmentstore/tables/call.h"

namespace millrace::tables {

namespace {

constexpr std::chrono::seconds kOpenPauseMax{15};
// One lookup serves at most this many requests, and stops collecting at this many keys.
constexpr std::size_t kFetchAhead = 512;
constexpr std::size_t kStepsPerTurn = 256;

}  // namespace

Tables::Tables(Shared& shared, container::Container& container) : shared_{shared}, container_{container} {
    if (Archive::exists_in(container_)) wake();
}

Tables::~Tables() = default;

Task<void> Tables::close() {
    MR_CHECK(container_.stopped());
    work_.notify_all();
    co_await gate_.close();
    if (state_) co_await state_->close();
    state_.reset();
}

bool Tables::is_open() const { return state_ && !opening_ && !state_->failure(); }

std::optional<std::int64_t> Tables::bytes_of(const container::Segment& table) const {
    if (is_open()) return state_->table(table.key.number()).bytes;
    if (!Archive::exists_in(container_)) return 0;
    return std::nullopt;
}

std::string Tables::trouble() const {
    if (open_error_) return open_error_->detail();
    return is_open() ? state_->loss() : std::string{};
}

void Tables::erase() {
    erasing_ = Archive::exists_in(container_);
    if (erasing_ && is_open()) state_->erase();
}

std::string Tables::erasure_obstacle() {
    erasing_ = erasing_ && (!is_open() || state_->is_erasing());
    was_erased_ = was_erased_ || !erasing_;
    if (!erasing_) return {};
    return trouble().empty() ? "its tables are being rewritten" : trouble();
}

Call Tables::call_for(const Request& request) {
    return {request, container_, is_open() ? state_.get() : nullptr, shared_.metrics};
}

std::optional<Answer> Tables::answer_now(const Request& request) {
    shared_.metrics.requests.add();
    if (container_.stopped()) return Answer{};
    if (!queue_.empty()) return std::nullopt;
    std::optional<Answer> answer = call_for(request).from_memory();
    if (answer && is_open()) state_->hot().trim();
    return answer;
}

void Tables::enqueue(Request request, Done done) {
    queue_.push_back({std::move(request), std::move(done), shared_.runtime.clock.now()});
    wake();
}

void Tables::wake() {
    work_.notify_all();
    if (!std::exchange(running_, true)) gate_.spawn(shared_.runtime.executor, [this] { return run(); });
}

Task<void> Tables::run() {
    Clock& clock = shared_.runtime.clock;
    for (std::size_t steps = 1; !container_.stopped(); ++steps) {
        if (!is_open() && clock.now() >= next_open_) {
            co_await reopen();
        } else if (queue_.empty() && is_open()) {
            co_await work_.wait();
        } else if (!is_open() && (queue_.empty() || !open_error_)) {
            co_await work_.wait_until(clock, next_open_);
        } else if (const Result<void> advanced = co_await advance(); !advanced) {
            // The request has changed nothing, so it can be retried once on a new state.
            state_->fail(advanced.error());
            if (std::exchange(queue_.front().retried, true))
                finish(call_for(queue_.front().request).failed(advanced.error()));
        }
        if (steps % kStepsPerTurn == 0) co_await yield();
    }
    while (!queue_.empty()) finish({});
}

Task<void> Tables::reopen() {
    const auto report = [this](const Error& error) {
        shared_.metrics.failures.add();
        MR_LOG_WARN("tables failed and will open again", {"container", container_.id().number()},
                    {"reason", error.to_string()});
    };
    opening_ = true;
    if (state_) {
        const Error failure = state_->failure().value();
        report(failure);
        damaged_ = !failure.is(ErrorCode::kNoSpace);
        co_await state_->close();
    }
    state_ = std::make_unique<State>(shared_, container_, [this] { work_.notify_all(); });
    const Result<void> opened = co_await state_->open(damaged_);
    if (opened) {
        open_error_.reset();
        open_pause_ = {};
        if (erasing_) state_->erase();
    } else {
        if (!container_.stopped()) report(opened.error());
        open_error_ = opened.error();
        damaged_ = damaged_ || (state_->failure() && !state_->failure()->is(ErrorCode::kNoSpace));
        co_await state_->close();
        state_.reset();
    }
    open_pause_ = std::min(open_pause_ + std::chrono::seconds{1}, kOpenPauseMax);
    next_open_ = shared_.runtime.clock.now() + open_pause_;
    opening_ = false;
}

// The session checked for room before it enqueued the request, but the requests ahead of it may have used that up.
bool Tables::lacks_room(const Request& request) const {
    if (!changes_keys(request) || container_.refuses()) return false;
    return container_.full() || !shared_.credits.reserve_available();
}

Task<Result<void>> Tables::advance() {
    const Waiting& first = queue_.front();
    if (lacks_room(first.request)) {
        // Reads and deletions wait behind this request, so it times out after a while, and its client must resend it.
        Clock& clock = shared_.runtime.clock;
        const MonotonicTime limit = first.since + container::Container::kFullGiveUp;
        if (clock.now() < limit) {
            // No notification comes when another loop leaves room that it had claimed.
            const MonotonicTime look = std::min(limit, clock.now() + std::chrono::milliseconds{250});
            co_await shared_.credits.changed().wait_until(clock, look);
        } else {
            finish({});
        }
        co_return ok();
    }
    Call call = call_for(first.request);
    std::optional<Answer> answer = call.from_memory();
    if (!answer && open_error_) answer = call.failed(*open_error_);
    if (answer) {
        finish(std::move(*answer));
        co_return ok();
    }
    State::Keys cold;
    call.add_cold_keys(cold);
    if (!cold.empty()) {
        for (std::size_t i = 1; i < std::min(queue_.size(), kFetchAhead) && cold.size() < kFetchAhead; ++i) {
            call_for(queue_[i].request).add_cold_keys(cold);
        }
        co_return co_await state_->fetch(std::move(cold));
    }
    MR_CO_TRY_VOID(co_await state_->catch_up());
    if (changes_keys(first.request)) co_return ok();
    MR_CO_TRY(Answer read, co_await call.from_store());
    finish(std::move(read));
    co_return ok();
}

void Tables::finish(Answer answer) {
    Waiting first = std::move(queue_.front());
    queue_.pop_front();
    first.done(first.request, std::move(answer));
    if (is_open()) state_->hot().trim();
}

}  // namespace millrace::tables
