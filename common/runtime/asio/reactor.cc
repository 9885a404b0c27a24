// SPDX-License-Identifier: Apache-2.0
#include "common/runtime/asio/reactor.h"

#include <chrono>
#include <utility>

#include <boost/asio/detail/epoll_reactor.hpp>
#include <boost/asio/io_context.hpp>

namespace millrace {

namespace {

using boost::asio::detail::epoll_reactor;
using boost::asio::detail::reactor_op;

class SparingReactor final : public epoll_reactor {
public:
    using epoll_reactor::epoll_reactor;

    // The scheduler passes a timeout of 0 if handlers are ready.
    void run(long timeout_us, boost::asio::detail::op_queue<boost::asio::detail::operation>& ready) override {
        if (timeout_us == 0 && std::chrono::steady_clock::now() < next_poll_) return;
        epoll_reactor::run(timeout_us, ready);
        next_poll_ = std::chrono::steady_clock::now() + kPollEvery;
    }

private:
    // The handlers of one small request, with their sends, take less than this.
    static constexpr std::chrono::microseconds kPollEvery{200};

    std::chrono::steady_clock::time_point next_poll_;
};

// An operation that never completes. The reactor destroys it when the loop ends.
struct EdgeWatch final : reactor_op {
    explicit EdgeWatch(UniqueFunction<void()> call) : reactor_op{{}, &attempt, &finish}, signalled{std::move(call)} {}

    static status attempt(reactor_op* self) {
        static_cast<EdgeWatch*>(self)->signalled();
        return not_done;
    }
    static void finish(void*, boost::asio::detail::operation* self, const boost::system::error_code&, std::size_t) {
        delete static_cast<EdgeWatch*>(self);
    }

    UniqueFunction<void()> signalled;
};

}  // namespace

boost::asio::io_context& poll_sparingly(boost::asio::io_context& io) {
    boost::asio::add_service<epoll_reactor>(io, new SparingReactor{io});
    // Otherwise the loop would poll only from its first socket or timer on, and miss the edges before that.
    boost::asio::use_service<epoll_reactor>(io).init_task();
    return io;
}

bool on_each_edge(boost::asio::io_context& io, int eventfd, UniqueFunction<void()> signalled) {
    epoll_reactor::per_descriptor_data state = nullptr;
    return boost::asio::use_service<epoll_reactor>(io).register_internal_descriptor(
               epoll_reactor::read_op, eventfd, state, new EdgeWatch{std::move(signalled)}) == 0;
}

}  // namespace millrace
