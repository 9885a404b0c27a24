// SPDX-License-Identifier: Apache-2.0
//
// A Listener that runs the handshakes of its connections side by side. Private to this room. Thread rule: as Listener.
#pragma once

#include <memory>

#include "common/runtime/runtime.h"
#include "common/tls/options.h"

namespace millrace::tls {

std::unique_ptr<Listener> make_listener(Runtime runtime, Options options, std::unique_ptr<Listener> inner);

}  // namespace millrace::tls
