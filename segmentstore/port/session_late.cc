// SPDX-License-Identifier: Apache-2.0
//
// Slows down clients that cannot be served now and would retry immediately: the session delays its answer or closes the
// connection.
#include <algorithm>
#include <utility>

#include "segmentstore/port/session.h"

namespace millrace::segmentstore {

bool Session::in_use() const {
    const auto goes_on = [](const auto& writer) { return !writer.second->failed; };
    return handler_.has_reads() || far_.have_reads() || std::any_of(writers_.begin(), writers_.end(), goes_on);
}

void Session::end_unless_in_use() {
    if (!in_use()) end_after_drain();
}

void Session::turn_away(const Asked& asked, const char* why) {
    late_.add([this, request = asked.request, segment = asked.segment, why] { refuse_set_up({request, segment}, why); },
              true);
}

void Session::refuse_set_up(const Asked& asked, const char* why) {
    if (in_use())
        send_message(wrong_host(asked, why));
    else
        end_after_drain();
}

Task<void> Session::sit_out() {
    while (late_.any_turns_away() && !in_use() && !draining_) co_await late_.changed().wait();
}

}  // namespace millrace::segmentstore
