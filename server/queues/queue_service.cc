// SPDX-License-Identifier: Apache-2.0
#include "server/queues/queue_service.h"

#include <algorithm>
#include <utility>

#include "client/writer/writer_core.h"
#include "common/runtime/crossing.h"
#include "server/topics/node_client.h"

namespace millrace::kafka::queue_service {
namespace {

constexpr std::chrono::seconds kLetterLimit{30};
constexpr std::chrono::minutes kLetterWriterLife{10};

Error stopping_queues() { return {ErrorCode::kUnavailable, "the server is stopping"}; }

}  // namespace

QueueService::QueueService(Shared& shared, LocalGroups& local, GroupAdmin& admin)
    : record_memory{shared.options.memory_bytes / 24},
      letter_memory{shared.options.memory_bytes / 24},
      shared_{shared},
      local_{local},
      admin_{admin} {
    local.set_queues(*this);
}
QueueService::~QueueService() = default;

std::size_t QueueService::window_bytes_max() const {
    const std::size_t part = shared_.options.memory_bytes / 3;
    return part - std::min(shared_.group_budget.used(), part - part / 32);
}

Task<QueueService::Terms> QueueService::ask_terms(std::string scope, std::string group) {
    const auto put = [&]() -> Task<Result<ShareTerms>> {
        if (is_shut_) co_return stopping_queues();
        co_return co_await ask_share_terms(shared_, admin_, scope, group);
    };
    co_return co_await on(shared_.main.executor, [&] { return terms_.ask({scope, group}, put); });
}

Task<Result<TopicHandle>> QueueService::find_letter_topic(std::string scope, std::string name) {
    MR_CO_TRY(TopicHandle topic, co_await shared_.topics.find(std::move(scope), std::move(name)));
    if (const auto takes = topic->settings.find(groups::kTakesDeadLettersSetting);
        takes == topic->settings.end() || takes->second != "true")
        co_return Error{ErrorCode::kFailedPrecondition,
                        std::string{"set its "} + groups::kTakesDeadLettersSetting + " to true"};
    if (topic->applied.compacts)
        co_return Error{ErrorCode::kFailedPrecondition,
                        "compaction would drop letters; set its cleanup.policy to delete"};
    co_return topic;
}

Task<Result<void>> QueueService::write(TopicHandle topic, std::int32_t source, std::vector<DeadLetter> letters) {
    co_return co_await on(shared_.main.executor, [&] { return write_here(*topic, source, letters); });
}

Task<Result<void>> QueueService::write_here(const Topic& topic, std::int32_t source, std::vector<DeadLetter>& letters) {
    if (is_shut_) co_return stopping_queues();
    if (!client_) client_ = std::make_unique<NodeClient>(shared_.main, shared_.options, shared_.control);
    const std::pair id{topic.id, topic.partitions.size()};
    while (!writers_.contains(id)) {
        MR_CO_TRY(const auto opened, co_await client::WriterCore::open(client_->core(), topic.stream, {}));
        if (!writers_.try_emplace(id, Writer{opened}).second) co_await opened->stop();
    }
    Clock& clock = shared_.main.clock;
    const std::shared_ptr<client::WriterCore> writer = writers_.at(id).core;
    const MonotonicTime until = (writers_.at(id).used_at = clock.now()) + kLetterLimit;
    const KeyRange& keys = topic.partitions[static_cast<std::size_t>(source) % topic.partitions.size()].keys;

    struct Progress {
        std::size_t left = 0;
        Result<void> result = ok();
    };
    const auto progress = std::make_shared<Progress>(letters.size());
    const EventWriter::Acknowledged done = [this, progress](const Result<void>& result) {
        if (!result && progress->result) progress->result = result;
        if (--progress->left == 0 || !result) written_.notify_all();
    };
    for (auto next = letters.begin(); next != letters.end() && progress->result; ++next) {
        const DeadLetter letter = std::move(*next);
        const Result<void> staged =
            writer->write_frame((keys.low + keys.high) / 2, letter.head.view(), as_text(letter.value.view()), done);
        if (!staged) done(staged.error());
    }
    letters.clear();
    while (progress->left > 0 && progress->result && !is_shut_ && clock.now() < until)
        co_await written_.wait_until(clock, until);
    if (progress->left == 0 && progress->result) co_return ok();
    const Error error = progress->result ? Error{ErrorCode::kTimedOut, "its node does not answer", Fate::kUnknown}
                                         : progress->result.error();
    if (std::erase_if(writers_, [&](const auto& one) { return one.second.core == writer; }) > 0)
        co_await writer->stop();
    co_return error;
}

Task<void> QueueService::shut() {
    (void)co_await on(shared_.main.executor, [this]() -> Task<bool> {
        written_.notify_all();
        co_return is_shut_ = true;
    });
}

Task<void> QueueService::drop_writers() {
    std::vector<std::shared_ptr<client::WriterCore>> unused;
    std::erase_if(writers_, [&](const auto& one) {
        if (one.second.used_at + kLetterWriterLife > shared_.main.clock.now()) return false;
        unused.push_back(one.second.core);
        return true;
    });
    for (const auto& writer : unused) co_await writer->stop();
}

Task<void> QueueService::close() {
    for (const auto& [id, writer] : writers_) co_await writer.core->stop();
    writers_.clear();
    if (client_) co_await client_->core().close();
}

}  // namespace millrace::kafka::queue_service
