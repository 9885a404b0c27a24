// SPDX-License-Identifier: Apache-2.0
//
// A payload one byte above the limit. Its pages stay untouched, so it costs no memory.
#pragma once

#include <memory>
#include <string_view>

#include "millrace/event_writer.h"

namespace millrace::client {

class OversizedEvent {
public:
    std::string_view text() const { return {bytes_.get(), kMaxEventBytes + 1}; }

private:
    std::unique_ptr<char[]> bytes_ = std::make_unique_for_overwrite<char[]>(kMaxEventBytes + 1);
};

}  // namespace millrace::client
