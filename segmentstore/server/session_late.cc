// SPDX-License-Identifier: Apache-2.0
//
// Slows down clients that cannot be served now and would retry immediately: the session delays its answer or closes the
// connection.
#include <algorithm>
#include <utility>

#include "segmentstore/server/session.h"

namespace millrace::segmentstore {

bool Session::in_use() const {
    const auto goes_on = [](const auto& writer) { return !writer.second->failed; };
    return !reads_.empty() || std::any_of(writers_.begin(), writers_.end(), goes_on);
}

void Session::send_wrong_host(const std::string& segment, wire::RequestId request, const char* why) {
    wire::WrongHost answer;
    answer.request_id = request;
    answer.segment = segment;
    answer.server_stack_trace = why;
    send_message(answer);
}

void Session::turn_away(SessionWriter& writer, wire::RequestId request, const char* why) {
    writer.failed = true;
    // Only WrongHost makes the Java client forget an address. After a closed connection it would return here for 20 s.
    if (shared_.is_elsewhere(writer.place)) return send_wrong_host(writer.set_up->segment, request, why);
    const auto answer = [this, segment = writer.set_up->segment, request, why] {
        if (in_use())
            send_wrong_host(segment, request, why);
        else
            end_after_drain();
    };
    late_.add(answer, true);
}

// An idle Java writer would otherwise keep this address, and try it for half a minute after the process has ended. The
// writers stay set up, because other clients ignore a reply that they do not wait for. Their next append gets another
// WrongHost.
void Session::redirect_writers(ContainerId place) {
    if (draining_) return;
    for (const auto& [id, writer] : writers_) {
        const bool is_set_up = writer->queue != nullptr && !writer->failed;
        if (writer->place == place && is_set_up)
            send_wrong_host(writer->set_up->segment, writer->request, "the container has moved");
    }
}

void Session::refuse_set_up(SessionWriter& writer, wire::RequestId request, const char* why) {
    writer.failed = true;
    if (in_use() || shared_.is_elsewhere(writer.place))
        send_wrong_host(writer.set_up->segment, request, why);
    else
        end_after_drain();
}

Task<void> Session::sit_out() {
    while (late_.any_turns_away() && !in_use() && !draining_ && !connection_.over()) co_await late_.changed().wait();
}

}  // namespace millrace::segmentstore
