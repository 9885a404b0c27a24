// SPDX-License-Identifier: Apache-2.0
//
// Precompiled: the headers that most files include, with the templates that those instantiate. A file reads only the
// parts that it uses. A change to any of them rebuilds everything, so add only headers that rarely change.
#pragma once

#include <algorithm>
#include <chrono>
#include <cmath>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <numeric>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <variant>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/container/flat_map.hpp>
#include <boost/container/small_vector.hpp>

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/base/text.h"
#include "common/metadata/metadata_store.h"
#include "common/model/segment_name.h"
#include "common/model/store_attributes.h"
#include "common/runtime/deadline.h"
#include "common/runtime/gate.h"
#include "common/runtime/permits.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"
#include "common/telemetry/log.h"
#include "common/telemetry/metrics.h"
#include "common/transport/connection.h"
#include "common/wire/messages.h"
#include "proto/controller/controller.pb.h"

#ifdef __clang__
namespace millrace::pch {

// Nothing calls these. Clang stores the templates that they instantiate, which most batches would instantiate again.
template <class T>
Task<Result<T>> await_twice(Task<T> plain, Task<Result<T>> checked) {
    co_await std::move(plain);
    MR_CO_TRY_VOID(co_await std::move(checked));
    co_return Result<T>{};
}
template <class T>
void use_containers(T value) {
    std::vector<T> list{value};
    list.push_back(value);
    list.push_back(T{});
    list.insert(list.end(), list.begin(), list.end());
    list.erase(std::ranges::find(list, value));
    list = std::vector<T>{list};
    std::ranges::sort(list);
    std::set<T> set{value};
    set.insert(value);
    set.erase(value);
    std::map<T, T> map;
    map[value] = std::ranges::count(list, value) > 0 ? value : T{};
    map.erase(map.find(value));
    std::optional<T> optional = value;
    optional = optional.value_or(value);
}
inline void instantiate(const wire::Message& message, ByteBuffer& bytes, std::string text) {
    (void)await_twice<void>({}, {});
    (void)await_twice<bool>({}, {});
    (void)await_twice<std::int64_t>({}, {});
    (void)await_twice<std::string>({}, {});
    use_containers<std::int64_t>(0);
    use_containers<std::string>("a" + text + text + "b" + (text + 'c') + (text + "d") +
                                std::string{std::string_view{text}});
    use_containers<SegmentId>({});
    (void)std::get_if<wire::Hello>(&message);
    const std::span<const std::byte> span{bytes};
    std::ranges::copy(span, bytes.data());
    bytes.insert(bytes.end(), span.begin(), span.end());
    bytes.resize(1);
}

}  // namespace millrace::pch
#endif
