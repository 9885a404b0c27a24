// SPDX-License-Identifier: Apache-2.0
//
// Sets up one handler's writers, and stores their appends.
// Thread rule: the handler's loop. Lifetime: call finish() before destruction.
#pragma once

#include <cstddef>
#include <list>
#include <memory>
#include <vector>

#include "segmentstore/port/late_answers.h"
#include "segmentstore/port/replies.h"
#include "segmentstore/port/requests.h"
#include "segmentstore/port/segment_merges.h"
#include "segmentstore/store/held_requests.h"

namespace millrace::segmentstore {

class SegmentWriters {
public:
    // For small appends, the handler checks the throttle only once per this many bytes.
    static constexpr std::size_t kCheckInterval = 32 * 1024;

    SegmentWriters(SessionShared& shared, Replies& replies, HeldRequests& held, LateAnswers& late,
                   SegmentMerges& merges, Gate& gate)
        : shared_{shared}, replies_{replies}, held_{held}, late_{late}, merges_{merges}, gate_{gate} {}

    // `previous` is the writer's last set-up if that belongs to this handler, and null otherwise.
    void set_up(const std::shared_ptr<SessionWriter>& writer, const std::shared_ptr<SessionWriter>& previous,
                const wire::SetupAppend& message);
    void append(const std::shared_ptr<SessionWriter>& writer, Appends appends);
    // Ends a set-up that a newer one has replaced.
    void drop(SessionWriter& writer);
    // Returns the writers whose segment is gone, which the session may forget.
    std::vector<std::shared_ptr<SessionWriter>> retire_finished_writers();
    // Call this whenever other work may have run since the last append.
    void forget_throttle_check() { room_seen_ = 0; }

    // Drops the handles of a container that has closed.
    void forget(const container::Container& closed);
    // Sends WrongHost to the writers of a container that has moved, including idle ones.
    void redirect_writers(ContainerId place);
    // Releases all writers.
    void finish();

private:
    void finish_set_up(const std::shared_ptr<SessionWriter>& writer, const std::shared_ptr<SessionWriter>& previous,
                       const wire::SetupAppend& message, const char* refusal);
    // Whether the store has tried to create the segment for this set-up, and with which result.
    enum class FirstUse : std::uint8_t { kNotTried, kCreated, kRefused };
    void answer_set_up(const std::shared_ptr<SessionWriter>& writer, const wire::SetupAppend& message, bool was_missing,
                       FirstUse first_use);
    // Does not hold up the connection's other requests. An append that does not wait for the answer fails the writer.
    Task<void> create_and_set_up(std::shared_ptr<SessionWriter> writer, ContainerHandle container,
                                 wire::SetupAppend message, bool was_missing);
    // Refuses a set-up for a missing segment. Delays the reply if `again` is set, which means that the previous set-up
    // failed the same way.
    void refuse_missing(const std::shared_ptr<SessionWriter>& writer, const container::Dependency& depends_on,
                        wire::RequestId request, bool again);
    static void release(SessionWriter& writer);
    bool has_to_wait(wire::FrameType type, const SessionWriter& writer);
    void store(const std::shared_ptr<SessionWriter>& writer, Appends& appends);
    void refuse(const std::shared_ptr<SessionWriter>& writer, const Appends& appends,
                const container::AppendOutcome& outcome);
    void refuse_for_topic(const std::shared_ptr<SessionWriter>& writer, const Appends& appends, const char* problem);
    bool ignores_errors(const std::string& id, wire::RequestId request) const;
    // Refuses the set-up of a writer whose append a topic has refused. Returns true if it refused.
    bool refuse_again(const std::shared_ptr<SessionWriter>& writer, wire::RequestId request);
    // Refuses any writer of a copy but a mirror, and a mirror on any other segment. Returns true if it refused.
    bool refuse_for_copy(SessionWriter& writer, wire::RequestId request);
    // REQUIRES: the writer's permit has expired, or its scope is full.
    void refuse_unpermitted(const std::shared_ptr<SessionWriter>& writer, const Appends& appends);

    SessionShared& shared_;
    Replies& replies_;
    HeldRequests& held_;
    LateAnswers& late_;
    SegmentMerges& merges_;
    Gate& gate_;
    std::list<std::shared_ptr<SessionWriter>> writers_;
    std::list<std::shared_ptr<SessionWriter>> retired_;  // see retire_finished_writers()

    // Appends may proceed without a throttle check while the credits taken stay below room_seen_. If containers are
    // throttled separately, this holds only for room_seen_in_.
    std::size_t room_seen_ = 0;
    const container::Container* room_seen_in_ = nullptr;
};

}  // namespace millrace::segmentstore
