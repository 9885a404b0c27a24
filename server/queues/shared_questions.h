// SPDX-License-Identifier: Apache-2.0
//
// Lets the queues of a node share their questions to other nodes. Thread rule: one executor.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>

#include "common/runtime/permits.h"

namespace millrace::kafka::queue_service {

template <class Key, class Answer>
class SharedQuestions {
public:
    // The answer is to a question that was put after this call began.
    Task<std::shared_ptr<const Answer>> ask(Key key, std::function<Task<Answer>()> put) {
        Question& question = questions_[key];
        ++question.callers;
        const std::uint64_t before = question.asked;
        if (const Permits::Permit turn = co_await question.turn.take(); question.asked == before) {
            const Permits::Permit permit = co_await asking_.take();
            ++question.asked;
            question.answer = std::make_shared<const Answer>(co_await put());
        }
        std::shared_ptr<const Answer> answer = question.answer;
        if (--question.callers == 0) questions_.erase(key);
        co_return answer;
    }

private:
    struct Question {
        Permits turn{1};
        std::size_t callers = 0;
        std::uint64_t asked = 0;
        std::shared_ptr<const Answer> answer;
    };

    std::map<Key, Question> questions_;
    Permits asking_{64};
};

}  // namespace millrace::kafka::queue_service
