// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/testing/fake_bookies.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "segmentstore/log/ledger/bookie_errors.h"

namespace millrace::ledger::testing {

using bookkeeper::Operation;
using bookkeeper::Request;
using bookkeeper::Response;
using bookkeeper::Status;

struct FakeBookies::Shared {
    explicit Shared(Runtime given, std::string password)
        : runtime{given}, random{given.random.next()}, key{bookkeeper::master_key(password)} {}

    std::chrono::nanoseconds some_latency() {
        const auto longest = static_cast<std::uint64_t>(latency_max.count());
        return std::chrono::nanoseconds{longest == 0 ? 0 : random.between(0, longest)};
    }

    Runtime runtime;
    SeededRandom random;
    const bookkeeper::MasterKey key;
    std::chrono::nanoseconds latency_max = std::chrono::microseconds{500};
    std::set<BookieId> unreachable;
    Gate calls;
};

class FakeBookies::Connection final : public BookieConnection, public std::enable_shared_from_this<Connection> {
public:
    Connection(std::shared_ptr<Shared> shared, std::shared_ptr<FakeBookie> bookie)
        : shared_{std::move(shared)}, bookie_{std::move(bookie)}, life_{bookie_->life()} {}

    const BookieId& bookie() const override { return bookie_->id(); }
    bool is_open() const override { return open_; }

    void begin_add(LedgerId ledger, EntryId entry, std::vector<Bytes> encoded, Purpose /*purpose*/,
                   Added done) override {
        ByteBuffer body;
        for (const Bytes& piece : encoded) body.append(piece);
        Request request{Operation::kAddEntry, 0, ledger, entry, shared_->key, false, false, Bytes{std::move(body)}};
        spawn(shared_->runtime.executor,
              [self = shared_from_this(), request, done = std::move(done)]() mutable -> Task<void> {
                  auto response = co_await self->call(std::move(request));
                  if (!response) co_return done(std::move(response).error().with_unknown_fate());
                  done(response->status == Status::kOk ? ok() : refusal(self->bookie(), *response));
              });
    }

    Task<Result<Entry>> read(LedgerId ledger, EntryId entry, Fence fence) override {
        const auto self = shared_from_this();
        Request request{Operation::kReadEntry, 0, ledger, entry, {}, fence == Fence::kYes, false, {}};
        if (request.fence) request.master_key = shared_->key;
        MR_CO_TRY(const Response response, co_await call(std::move(request)));
        if (response.status != Status::kOk) co_return refusal(bookie(), response);
        co_return bookkeeper::decode_entry(response.body);
    }

    void close() override {
        open_ = false;
        for (const auto& call : std::exchange(calls_, {})) call->set(std::nullopt);
    }

private:
    using Answer = OneShot<std::optional<Response>>;

    // Retries after ETOOMANYREQUESTS.
    Task<Result<Response>> call(Request request) {
        const auto pass = shared_->calls.enter();
        if (!pass) co_return over();
        for (;;) {
            if (!open_) co_return over();
            const auto answer = std::make_shared<Answer>();
            calls_.push_back(answer);
            Clock& clock = shared_->runtime.clock;
            arrives_ = std::max(arrives_ + std::chrono::nanoseconds{1}, clock.now() + shared_->some_latency());
            spawn(shared_->runtime.executor, [self = shared_from_this(), answer, request, when = arrives_] {
                return self->deliver(answer, request, when);
            });
            const auto response = co_await answer->wait_until(clock, clock.now() + kAnswerLimit);
            std::erase(calls_, answer);
            if (!response) close();
            if (!response || !*response) co_return over();
            if ((**response).status != Status::kTooManyRequests) co_return **response;
            co_await sleep_for(clock, std::chrono::milliseconds{10});
        }
    }

    Task<void> deliver(std::shared_ptr<Answer> answer, Request request, MonotonicTime when) {
        co_await sleep_until(shared_->runtime.clock, when);
        if (!passes()) co_return;
        std::optional<Response> response = co_await bookie_->serve(std::move(request));
        if (!response) co_return;
        co_await sleep_for(shared_->runtime.clock, shared_->some_latency());
        if (passes()) answer->set(std::move(response));
    }

    bool passes() const { return open_ && bookie_->life() == life_ && !shared_->unreachable.contains(bookie()); }

    Error over() const { return Error{ErrorCode::kUnavailable, "the connection to bookie " + bookie() + " is over"}; }

    const std::shared_ptr<Shared> shared_;
    const std::shared_ptr<FakeBookie> bookie_;
    const std::uint64_t life_;
    bool open_ = true;
    MonotonicTime arrives_;
    std::vector<std::shared_ptr<Answer>> calls_;
};

FakeBookies::FakeBookies(Runtime runtime, std::vector<std::shared_ptr<FakeBookie>> bookies, std::string password)
    : bookies_{std::move(bookies)}, shared_{std::make_shared<Shared>(runtime, std::move(password))} {}

FakeBookies::~FakeBookies() = default;

std::vector<BookieId> FakeBookies::writable() const {
    std::vector<BookieId> ids;
    for (const auto& bookie : bookies_) {
        if (bookie->is_writable()) ids.push_back(bookie->id());
    }
    return ids;
}

Task<Result<std::shared_ptr<BookieConnection>>> FakeBookies::connect(BookieId bookie, Deadline deadline) {
    const auto shared = shared_;
    const auto pass = shared->calls.enter();
    if (!pass) co_return Error{ErrorCode::kClosed, "the connections to bookies are closed"};
    const auto known = std::ranges::find(bookies_, bookie, [](const auto& one) { return one->id(); });
    Clock& clock = shared->runtime.clock;
    const auto refused = [&](const char* why) {
        return Error{ErrorCode::kUnavailable, "cannot reach bookie " + bookie + ": " + why};
    };
    if (known == bookies_.end()) co_return refused("it was never registered");
    const auto open = [&]() -> std::shared_ptr<BookieConnection> {
        const auto found = connections_.find(bookie);
        return found != connections_.end() && found->second->is_open() ? found->second : nullptr;
    };
    if (auto connection = open()) co_return connection;
    co_await sleep_for(clock, shared->some_latency());
    // Poll, because reachability may change while a connect hangs.
    while (shared->unreachable.contains(bookie) && !shared->calls.closed()) {
        if (deadline.passed(clock)) co_return refused("timed out");
        co_await sleep_until(clock, std::min(deadline.when(), clock.now() + std::chrono::milliseconds{100}));
    }
    if (shared->calls.closed()) co_return Error{ErrorCode::kClosed, "the connections to bookies are closed"};
    if (auto connection = open()) co_return connection;
    if (!(*known)->is_running()) co_return refused("connection refused");

    const auto connection = std::make_shared<Connection>(shared, *known);
    connections_.insert_or_assign(bookie, connection);
    (*known)->on_end([shared, weak = std::weak_ptr{connection}] {
        shared->runtime.clock.schedule(shared->runtime.clock.now() + shared->some_latency(), shared->runtime.executor,
                                       [weak] {
                                           if (const auto one = weak.lock()) one->close();
                                       });
    });
    co_return connection;
}

Task<void> FakeBookies::close() {
    shared_->calls.shut();
    for (const auto& [id, connection] : connections_) connection->close();
    co_await shared_->calls.close();
}

void FakeBookies::set_latency(std::chrono::nanoseconds longest) { shared_->latency_max = longest; }

void FakeBookies::set_reachable(const BookieId& bookie, bool reachable) {
    if (reachable)
        shared_->unreachable.erase(bookie);
    else
        shared_->unreachable.insert(bookie);
}

void FakeBookies::cut(const BookieId& bookie) {
    if (const auto found = connections_.find(bookie); found != connections_.end()) found->second->close();
}

}  // namespace millrace::ledger::testing
