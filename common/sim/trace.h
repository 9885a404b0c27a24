// SPDX-License-Identifier: Apache-2.0
//
// Hashes all events of a world into a digest. Two runs of one seed must give the same digest; a difference reveals
// nondeterminism. MILLRACE_SIM_TRACE=1 prints each event to stderr.
// Thread rule: the world's thread.
#pragma once

#include <cstdint>
#include <string_view>

#include "common/runtime/clock.h"

namespace millrace::sim {

class Trace {
public:
    Trace();

    // `what` and `on` are names. The meaning of `a` and `b` depends on the event.
    void note(MonotonicTime when, std::string_view what, std::string_view on, std::uint64_t a = 0, std::uint64_t b = 0);
    std::uint64_t digest() const { return digest_; }
    std::uint64_t events() const { return events_; }

private:
    void mix(std::uint64_t value);
    void mix(std::string_view text);

    std::uint64_t digest_ = 0x6d696c6c72616365;
    std::uint64_t events_ = 0;
    bool print_ = false;
};

}  // namespace millrace::sim
