// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/late_answers.h"

#include <algorithm>
#include <utility>

namespace millrace::segmentstore {

void LateAnswers::add(UniqueFunction<void()> answer, bool turns_away) {
    // This many pending answers cannot come from a retry loop, so skip the delay.
    if (answers_.size() >= kAnswersMax) return answer();
    const MonotonicTime now = shared_.runtime.clock.now();
    shared_.late_until = std::min(std::max(now + kLate, shared_.late_until + kLateEach), now + kLateMax);
    answers_.push_back({shared_.late_until, std::move(answer), turns_away});
    if (std::exchange(answering_, true)) return;
    gate_.spawn(shared_.runtime.executor, [this] { return answer_all(); });
}

Task<void> LateAnswers::answer_all() {
    Clock& clock = shared_.runtime.clock;
    while (!answers_.empty() && !stopped_) {
        const MonotonicTime when = answers_.front().when;
        if (clock.now() < when) {
            co_await changed_.wait_until(clock, when);
            continue;
        }
        Late late = std::move(answers_.front());
        answers_.pop_front();
        late.answer();
        changed_.notify_all();
    }
    answers_.clear();
    changed_.notify_all();
    answering_ = false;
}

void LateAnswers::stop() {
    stopped_ = true;
    changed_.notify_all();
}

bool LateAnswers::any_turns_away() const {
    return std::any_of(answers_.begin(), answers_.end(), [](const Late& late) { return late.turns_away; });
}

}  // namespace millrace::segmentstore
