// SPDX-License-Identifier: Apache-2.0
//
// Makes the client awaitable in Boost.Asio 1.81 or later (docs/use/event-loops.md). No other header needs Boost.
// Each result arrives on the awaiting coroutine's executor. Keep the objects until their calls have ended.
#pragma once

#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "millrace/client.h"

namespace millrace::asio {

template <class T>
using Awaitable = boost::asio::awaitable<Result<T>>;

namespace detail {

// Returns a copyable callback for the client's thread, which posts the handler to its own executor.
template <class Handler>
auto resume_later(Handler handler) {
    auto work = boost::asio::make_work_guard(handler);
    auto kept = std::make_shared<std::pair<Handler, decltype(work)>>(std::move(handler), std::move(work));
    return [kept]<class... Results>(Results... results) {
        auto& [waiting, guard] = *kept;
        boost::asio::post(guard.get_executor(),
                          [resume = std::move(waiting), ... results = std::move(results)]() mutable {
                              boost::asio::get_associated_cancellation_slot(resume).clear();
                              std::move(resume)(std::move(results)...);
                          });
        guard.reset();
    };
}

}  // namespace detail

// Adapts any call that takes a Completion<T>: `start` gets that callback. The call cannot be cancelled.
template <class T, class Start, class Token = boost::asio::use_awaitable_t<>>
auto call(Start start, Token token = {}) {
    const auto initiate = [](auto handler, Start begin) { begin(detail::resume_later(std::move(handler))); };
    return boost::asio::async_initiate<Token, void(Result<T>)>(initiate, token, std::move(start));
}

// Completes when a reader, a writer or a worker is ready, or when Asio cancels the wait.
template <class Object, class Token = boost::asio::use_awaitable_t<>>
auto ready(Object& object, Token token = {}) {
    const auto initiate = [&object](auto handler) {
        if (auto slot = boost::asio::get_associated_cancellation_slot(handler); slot.is_connected())
            slot.assign([&object](boost::asio::cancellation_type) { object.when_ready({}); });
        object.when_ready(detail::resume_later(std::move(handler)));
    };
    return boost::asio::async_initiate<Token, void()>(initiate, token);
}

// Returns the next outcome of an EventReader or a GroupReader, other than kTimedOut.
template <class Reader>
Awaitable<typename Reader::Next> next(Reader& reader) {
    for (;;) {
        auto found = reader.next(std::chrono::milliseconds{0});
        if (!found || found->outcome != Reader::Outcome::kTimedOut) co_return found;
        co_await ready(reader);
    }
}

// Completes when the writer has accepted the event.
inline Awaitable<void> write(EventWriter& writer, std::string routing_key, std::string payload,
                             EventWriter::Acknowledged acknowledged = {}) {
    for (;;) {
        MR_CO_TRY(const bool taken, writer.try_write(routing_key, payload, acknowledged));
        if (taken) co_return ok();
        co_await ready(writer);
    }
}

inline Awaitable<void> flush(EventWriter& writer) {
    return call<void>([&writer](auto done) { writer.flush(std::move(done)); });
}

inline Awaitable<std::unique_ptr<GroupReader>> join(GroupManager& groups, GroupName group,
                                                    GroupReaderOptions options = {}) {
    return call<std::unique_ptr<GroupReader>>(
        [&groups, group, options](auto done) { groups.join_async(group, options, std::move(done)); });
}

inline Awaitable<std::unique_ptr<GroupReader>> join_with_bookmark(GroupManager& groups, GroupName group,
                                                                  GroupReaderOptions options = {}) {
    return call<std::unique_ptr<GroupReader>>(
        [&groups, group, options](auto done) { groups.join_with_bookmark_async(group, options, std::move(done)); });
}

// Commits a GroupReader or a Transaction.
template <class Object>
Awaitable<void> commit(Object& object) {
    return call<void>([&object](auto done) { object.commit_async(std::move(done)); });
}

inline Awaitable<void> commit_with(GroupReader& reader, std::vector<Transaction*> transactions) {
    return call<void>([&reader, transactions](auto done) { reader.commit_with_async(transactions, std::move(done)); });
}

inline Awaitable<void> close(GroupReader& reader) {
    return call<void>([&reader](auto done) { reader.close_async(std::move(done)); });
}

inline Awaitable<std::unique_ptr<Transaction>> begin(TransactionalWriter& writer) {
    return call<std::unique_ptr<Transaction>>([&writer](auto done) { writer.begin_async(std::move(done)); });
}

inline Awaitable<void> abort(Transaction& transaction) {
    return call<void>([&transaction](auto done) { transaction.abort_async(std::move(done)); });
}

inline Awaitable<std::vector<QueueRecord>> take(Queue& queue, int limit, std::chrono::milliseconds wait) {
    return call<std::vector<QueueRecord>>(
        [&queue, limit, wait](auto done) { queue.take_async(limit, wait, std::move(done)); });
}

inline Awaitable<std::vector<Queue::Outcome>> settle(Queue& queue, std::vector<Queue::Settlement> settlements,
                                                     std::chrono::milliseconds timeout) {
    return call<std::vector<Queue::Outcome>>(
        [&queue, settlements, timeout](auto done) { queue.settle_async(settlements, timeout, std::move(done)); });
}

}  // namespace millrace::asio
