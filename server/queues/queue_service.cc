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

// A letter that no record can hold would block its key for ever, so it goes without its copy.
Result<bool> stage_letter(client::WriterCore& writer, DeadLetter& letter, const EventWriter::Acknowledged& done) {
    EventRecord record{letter.key, letter.value, std::move(letter.headers)};
    Result<bool> staged = writer.write_record(record, done);
    if (staged || !staged.error().is(ErrorCode::kTooLarge)) return staged;
    std::erase_if(record.headers, [](const EventHeader& one) { return !one.name.starts_with("__dlq.errors."); });
    record.headers.push_back(
        {std::string{topics::Partitions::kOmittedHeader}, std::to_string(record.value.value_or("").size())});
    record.value = "";
    if (record.key) record.key = record.key->substr(0, topics::Partitions::kRecordBytesMax / 2);
    return writer.write_record(record, done);
}

}  // namespace

QueueService::QueueService(Shared& shared, LocalGroups& local, GroupAdmin& admin)
    : shared_{shared}, local_{local}, admin_{admin} {
    local.set_queues(*this);
}
QueueService::~QueueService() = default;

std::size_t QueueService::window_bytes_max() const {
    const std::size_t part = shared_.options.memory_bytes / 3;
    return part - std::min(shared_.group_budget.used(), part - part / 32);
}

Task<QueueService::Terms> QueueService::ask_terms(std::string scope, std::string group) {
    co_return co_await on(shared_.main.executor, [&]() -> Task<Terms> {
        Question& question = questions_[{scope, group}];
        ++question.callers;
        const std::uint64_t before = question.asked;
        if (const Permits::Permit turn = co_await question.turn.take(); question.asked == before) {
            const Permits::Permit permit = co_await asking_.take();
            ++question.asked;
            Result<ShareTerms> answer = stopping_queues();
            if (!is_shut_) answer = co_await ask_share_terms(shared_, admin_, scope, group);
            question.answer = std::make_shared<const Result<ShareTerms>>(std::move(answer));
        }
        Terms terms = question.answer;
        if (--question.callers == 0) questions_.erase({scope, group});
        co_return terms;
    });
}

Task<Result<void>> QueueService::write(std::string scope, std::string topic, std::vector<DeadLetter> letters) {
    co_return co_await on(shared_.main.executor, [&] { return write_here(scope, topic, letters); });
}

Task<Result<void>> QueueService::write_here(const std::string& scope, const std::string& name,
                                            std::vector<DeadLetter>& letters) {
    if (is_shut_) co_return stopping_queues();
    MR_CO_TRY(const TopicHandle topic, co_await shared_.topics.find(scope, name));
    if (const auto takes = topic->settings.find(groups::kTakesDeadLettersSetting);
        takes == topic->settings.end() || takes->second != "true")
        co_return Error{ErrorCode::kFailedPrecondition,
                        std::string{"set its "} + groups::kTakesDeadLettersSetting + " to true"};
    if (topic->applied.compacts)
        co_return Error{ErrorCode::kFailedPrecondition,
                        "compaction would drop letters; set its cleanup.policy to delete"};
    if (!client_) client_ = std::make_unique<NodeClient>(shared_.main, shared_.options, shared_.control);
    while (!writers_.contains(topic->id)) {
        MR_CO_TRY(const auto opened, co_await client::WriterCore::open(client_->core(), topic->stream, {}));
        if (!writers_.try_emplace(topic->id, Writer{opened}).second) co_await opened->stop();
    }
    Clock& clock = shared_.main.clock;
    const std::shared_ptr<client::WriterCore> writer = writers_.at(topic->id).core;
    const MonotonicTime until = (writers_.at(topic->id).used_at = clock.now()) + kLetterLimit;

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
        if (const Result<bool> staged = stage_letter(*writer, *next, done); !staged) done(staged.error());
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
