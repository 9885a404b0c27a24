// SPDX-License-Identifier: Apache-2.0
//
// Precompiled: the headers that most files include, with the templates that those instantiate. A file reads only the
// parts that it uses. A change to any of them rebuilds everything, so add only headers that rarely change.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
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

#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/model/segment_name.h"
#include "common/runtime/deadline.h"
#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"
#include "common/telemetry/log.h"
#include "common/wire/messages.h"
#include "proto/controller/controller.pb.h"
