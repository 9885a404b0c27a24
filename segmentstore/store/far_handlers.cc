// SPDX-License-Identifier: Apache-2.0
//
// A Link lives on the session's loop, and its Remote on the handler's loop. They talk only through the route's
// couriers, which keep the order. The link's last message is close(), and it destroys the remote after the answer.
#include "segmentstore/store/far_handlers.h"

#include <algorithm>
#include <list>
#include <utility>

namespace millrace::segmentstore {

// Thread rule: the handler's loop, apart from construction and destruction.
class FarHandlers::Remote final : Outlet {
public:
    Remote(FarHandlers& owner, std::size_t loop, Link& link)
        : route_{*owner.shared_.routes[loop]},
          link_{link},
          peer_{owner.outlet_.peer()},
          handler_{owner.make_handler_(loop, *this)} {}

    RequestHandler& handler() { return *handler_; }
    // Whether a read is on its way to the handler, or the handler has it. Any thread.
    bool has_reads() const { return travelling_reads.load() > 0 || handler_->has_reads(); }
    std::atomic<std::size_t> travelling_reads{0};

    void take(HandlerCall call) {
        if (stopped_) return;
        if (inbox_.empty() && handler_->has_room(call.kind)) return run(call);
        inbox_.push_back(std::move(call));
        if (inbox_.size() == 1) gate_.spawn(route_.far.runtime.executor, [this] { return serve_inbox(); });
    }
    // The connection's send queue is short again, so `bytes` of this handler's replies no longer count as unsent.
    void confirm_replies(std::size_t bytes) {
        unconfirmed_ -= bytes;
        is_asking_ = false;
        changed_.notify_all();
        if (unconfirmed_ >= kConfirmFrom) ask_for_confirmation();
    }

    Task<void> wait_until_none_held() {
        while (!inbox_.empty() && !stopped_) co_await changed_.wait();
        co_await handler_->wait_until_none_held();
    }
    void stop() {
        stopped_ = true;
        changed_.notify_all();
        handler_->stop();
    }
    void finish() {
        over_ = true;
        stop();
        if (route_.far.connections != nullptr) route_.far.connections->queued_less.notify_all();
        handler_->finish();
    }
    Task<void> close() {
        co_await gate_.close();
        co_await handler_->close();
    }

private:
    // The remote asks early, so that the answer is usually back before the handler needs room.
    static constexpr std::size_t kConfirmFrom = 32 * 1024;

    void run(HandlerCall& call) {
        handler_->forget_throttle_check();
        call.run(*handler_);
        if (call.kind == RequestKind::kRead) --travelling_reads;
    }

    // Once a call is dropped, all later ones must be dropped too. Otherwise a writer's events would have a gap.
    Task<void> serve_inbox() {
        while (!inbox_.empty() && !stopped_) {
            HandlerCall& call = inbox_.front();
            if (handler_->has_room(call.kind)) {
                run(call);
                inbox_.pop_front();
            } else if (!co_await handler_->wait_for_room(call.kind)) {
                stop();
            }
        }
        inbox_.clear();
        changed_.notify_all();
    }

    template <class Reply>
    void send_back(Reply reply, std::size_t bytes);
    void ask_for_confirmation();

    void send(ByteBuffer frames) override {
        const std::size_t bytes = frames.size();
        send_back(std::move(frames), bytes);
    }
    void send(ReplyParts frame) override {
        std::size_t bytes = frame.before.size() + frame.after.size();
        for (const Bytes& piece : frame.data) bytes += piece.size();
        send_back(std::move(frame), bytes);
    }
    void send_encoded(const std::function<void(ByteBuffer&)>& encode) override {
        ByteBuffer frames;
        encode(frames);
        send(std::move(frames));
    }
    void tell(UniqueFunction<void()> call) override;

    std::size_t queued_bytes() const override { return unconfirmed_; }
    bool has_drained(std::size_t at_most) const override {
        return unconfirmed_ <= at_most && !route_.is_clogged.load(std::memory_order_relaxed);
    }
    Task<Result<void>> drained(std::size_t at_most) override {
        while (!over_ && !has_drained(at_most)) {
            ask_for_confirmation();
            co_await changed_.wait();
        }
        co_return unless_over();
    }
    Task<Result<void>> room_to_prepare() override {
        transport::ConnectionResources* const resources = route_.far.connections;
        while (!over_ && resources != nullptr && resources->full()) co_await resources->queued_less.wait();
        co_return unless_over();
    }
    bool over() const override { return over_; }
    const std::string& peer() const override { return peer_; }
    Result<void> unless_over() const {
        if (over_) return Error{ErrorCode::kClosed, "the connection with " + peer_ + " is closed"};
        return ok();
    }

    Route& route_;
    Link& link_;
    const std::string peer_;
    std::list<HandlerCall> inbox_;  // calls for which the handler has no room yet
    std::size_t unconfirmed_ = 0;   // the bytes of replies that may still be queued in the connection
    bool is_asking_ = false;
    bool stopped_ = false;
    bool over_ = false;
    Signal changed_;
    Gate gate_;
    const std::unique_ptr<RequestHandler> handler_;
};

// Thread rule: the session's loop.
class FarHandlers::Link {
public:
    Link(FarHandlers& owner, std::size_t loop)
        : owner_{owner}, route_{*owner.shared_.routes[loop]}, remote_{owner, loop, *this} {
        send([](Remote& remote) { remote.handler().start(); });
    }
    ~Link() { set_untaken(0); }

    bool has_reads() const { return remote_.has_reads(); }

    template <class Message>
    void send(Message message) {
        route_.out.send([&remote = remote_, message = std::move(message)]() mutable { message(remote); });
    }
    // Runs `work` on the handler's loop. The answer comes behind all replies that the handler has sent by then.
    Task<void> visit(const std::function<Task<void>(Remote&)>& work) {
        co_await suspend([this, &work](UniqueFunction<void()> resume) {
            send([&route = route_, &work, resume = std::move(resume)](Remote& remote) mutable {
                spawn(route.far.runtime.executor,
                      [&route, &work, &remote, resume = std::move(resume)]() mutable -> Task<void> {
                          co_await work(remote);
                          route.back.send(std::move(resume));
                      });
            });
        });
    }

    void pass_on(HandlerCall call) {
        constexpr std::size_t kBytesPerCall = 256;
        if (call.kind == RequestKind::kRead) ++remote_.travelling_reads;
        set_untaken(untaken_ + call.bytes + kBytesPerCall);
        send([call = std::move(call)](Remote& remote) mutable { remote.take(std::move(call)); });
        ask_if_due();
    }

    template <class Reply>
    void deliver(Reply reply) {
        owner_.outlet_.send(std::move(reply));
        update_clogged();
    }
    void tell(UniqueFunction<void()> call) { owner_.outlet_.tell(std::move(call)); }
    void confirm_when_drained(std::size_t bytes) {
        owner_.gate_.spawn(owner_.shared_.runtime.executor, [this, bytes]() -> Task<void> {
            if (!co_await owner_.outlet_.drained(owner_.few_bytes_)) co_return;
            update_clogged();
            send([bytes](Remote& remote) { remote.confirm_replies(bytes); });
        });
    }

private:
    void update_clogged() {
        const transport::ConnectionResources* const resources = owner_.shared_.connections;
        const bool is_clogged = resources != nullptr && resources->over_send_limit();
        // The far loop reads the flag for each reply, so write it only when it changes.
        if (route_.is_clogged.load(std::memory_order_relaxed) != is_clogged)
            route_.is_clogged.store(is_clogged, std::memory_order_relaxed);
    }

    // Sends a call that only reports back once the handler has taken it, and so all calls before it.
    void ask_if_due() {
        if (untaken_ <= kSmallWindowBytes || owner_.stopped_ || std::exchange(is_asking_, true)) return;
        HandlerCall marker{RequestKind::kOther, {}, 0, nullptr};
        marker.run = [this, &route = route_, bytes = untaken_](RequestHandler&) {
            route.back.send([this, bytes] {
                is_asking_ = false;
                set_untaken(untaken_ - bytes);
                ask_if_due();
            });
        };
        send([marker = std::move(marker)](Remote& remote) mutable { remote.take(std::move(marker)); });
    }

    void set_untaken(std::size_t bytes) {
        // An idle link never learns that its last few calls were taken, so those do not count for the loop.
        const auto counted = [](std::size_t all) { return all - std::min(all, kSmallWindowBytes); };
        BackPressure& shared = owner_.shared_;
        shared.travelling_bytes = shared.travelling_bytes - counted(untaken_) + counted(bytes);
        untaken_ = bytes;
        const bool is_crowded = shared.travelling_bytes > kAllBytesMax / shared.loops;
        const bool is_full = untaken_ > (is_crowded ? kSmallWindowBytes : kWindowBytes);
        if (std::exchange(is_full_, is_full) == is_full) return;
        if (is_full)
            ++owner_.full_links_;
        else if (--owner_.full_links_ == 0)
            owner_.room_.notify_all();
    }

    FarHandlers& owner_;
    Route& route_;
    std::size_t untaken_ = 0;  // the bytes of calls that the handler may not have taken yet
    bool is_asking_ = false;
    bool is_full_ = false;
    Remote remote_;
};

template <class Reply>
void FarHandlers::Remote::send_back(Reply reply, std::size_t bytes) {
    if (over_) return;
    unconfirmed_ += bytes;
    route_.back.send([&link = link_, reply = std::move(reply)]() mutable { link.deliver(std::move(reply)); });
    if (unconfirmed_ >= kConfirmFrom) ask_for_confirmation();
}

void FarHandlers::Remote::ask_for_confirmation() {
    if (std::exchange(is_asking_, true)) return;
    route_.back.send([&link = link_, bytes = unconfirmed_] { link.confirm_when_drained(bytes); });
}

void FarHandlers::Remote::tell(UniqueFunction<void()> call) {
    route_.back.send([&link = link_, call = std::move(call)]() mutable { link.tell(std::move(call)); });
}

FarHandlers::FarHandlers(BackPressure& shared, Outlet& outlet, std::size_t few_bytes, MakeHandler make_handler)
    : shared_{shared}, outlet_{outlet}, few_bytes_{few_bytes}, make_handler_{std::move(make_handler)} {}

FarHandlers::~FarHandlers() { MR_CHECK(links_.empty()); }

void FarHandlers::pass_on(HandlerCall call) {
    if (stopped_) return;
    links_.resize(shared_.routes.size());
    const std::size_t loop = loop_of(call.place);
    if (!links_[loop]) links_[loop] = std::make_unique<Link>(*this, loop);
    links_[loop]->pass_on(std::move(call));
}

Task<void> FarHandlers::wait_for_room() {
    while (!have_room() && !stopped_) co_await room_.wait();
}

bool FarHandlers::have_reads() const {
    return std::ranges::any_of(links_, [](const auto& link) { return link && link->has_reads(); });
}

void FarHandlers::answer_expired_reads() {
    if (gate_.closed()) return;
    for (const auto& link : links_) {
        if (link && link->has_reads()) link->send([](Remote& remote) { remote.handler().answer_expired_reads(); });
    }
}

Task<void> FarHandlers::visit_all(std::function<Task<void>(Remote&)> work) {
    // The vector gets its final size with the first link, so it does not move during the waits.
    for (const auto& link : links_) {
        if (link) co_await link->visit(work);
    }
}

Task<void> FarHandlers::visit(std::function<void(RequestHandler&)> work) {
    co_await visit_all([&work](Remote& remote) -> Task<void> { co_return work(remote.handler()); });
}

Task<void> FarHandlers::wait_until_none_held() {
    return visit_all([](Remote& remote) { return remote.wait_until_none_held(); });
}

void FarHandlers::stop() {
    stopped_ = true;
    room_.notify_all();
    for (const auto& link : links_) {
        if (link) link->send([](Remote& remote) { remote.stop(); });
    }
}

Task<void> FarHandlers::flush() {
    return visit_all([](Remote&) -> Task<void> { co_return; });
}

Task<void> FarHandlers::close() {
    co_await gate_.close();
    // A handler can take long to close, for example if the storage hangs. The others release their writers meanwhile.
    for (const auto& link : links_) {
        if (link) link->send([](Remote& remote) { remote.finish(); });
    }
    co_await visit_all([](Remote& remote) { return remote.close(); });
    links_.clear();
}

}  // namespace millrace::segmentstore
