// SPDX-License-Identifier: Apache-2.0
//
// Posts a function without the cost of UniqueFunction and, on a plain event loop, of the executor's type erasure. Asio
// copies a type-erased executor three times for each post. Any thread.
#pragma once

#include <utility>

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>

#include "common/runtime/executor.h"

namespace millrace {

template <class F>
void post_to(const Executor& executor, F work) {
    using Plain = boost::asio::io_context::executor_type;
    if (executor.target_type() == typeid(Plain)) return boost::asio::post(*executor.target<Plain>(), std::move(work));
    boost::asio::post(executor, std::move(work));
}

}  // namespace millrace
