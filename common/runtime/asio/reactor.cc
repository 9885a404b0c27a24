// SPDX-License-Identifier: Apache-2.0
#include "common/runtime/asio/reactor.h"

#include <chrono>

#include <boost/asio/detail/epoll_reactor.hpp>
#include <boost/asio/io_context.hpp>

namespace millrace {

namespace {

using boost::asio::detail::epoll_reactor;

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

}  // namespace

boost::asio::io_context& poll_sparingly(boost::asio::io_context& io) {
    boost::asio::add_service<epoll_reactor>(io, new SparingReactor{io});
    return io;
}

}  // namespace millrace
