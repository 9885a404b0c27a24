// SPDX-License-Identifier: Apache-2.0
#include "cli/transfer/queue_work.h"

#include <algorithm>
#include <atomic>

#include "cli/controller_call.h"
#include "client/segment/retry.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/runtime/at_once.h"
#include "server/events/record_json.h"
#include "server/frontend/kafka_groups.h"
#include "server/os/child.h"
#include "server/os/clocks.h"
#include "server/os/machine.h"
#include "server/os/signals.h"

namespace millrace::cli {
namespace {

constexpr int kRejectStatus = 65;  // EX_DATAERR
// The kernel takes 128 KiB for a variable, and a byte can take six in JSON.
constexpr std::size_t kRecordVariableBytes = 16 * 1024;
// A worker notices a stop signal after at most this time.
constexpr std::chrono::milliseconds kTakeWait{400};
constexpr std::chrono::milliseconds kProgramCheckEvery{50};
constexpr std::chrono::seconds kTroubleRemarkEvery{10};
// A program takes up to five descriptors here. It inherits their limit, so few programs leave that at the usual 1,024.
constexpr std::size_t kProgramsInUsualLimit = 128;

Child::Variables variables_of(const QueueRecord& record) {
    const std::optional<std::string>& key = record.event.key;
    std::string json = "{\"size\":" + std::to_string(record.event.payload.size());
    server::events::append_record_fields(json, record.event, kRecordVariableBytes);
    const bool key_fits = key && key->size() <= kRecordVariableBytes && key->find('\0') == key->npos;
    return {{"RECORD_TOPIC", record.topic},
            {"RECORD_PARTITION", std::to_string(record.partition)},
            {"RECORD_OFFSET", std::to_string(record.offset)},
            {"RECORD_DELIVERIES", std::to_string(record.deliveries)},
            {"RECORD_KEY", key_fits ? key : std::nullopt},
            {"RECORD_FIELDS", json + "}"}};
}

// Each worker calls work() on a thread of its own.
class Workers {
public:
    Workers(const CommandLine& line, Queue& queue, const WorkOptions& options)
        : line_{line}, queue_{queue}, options_{options} {}

    Result<void> work() {
        Result<void> result = ok();
        while (result && !ends_ && !stop_requested()) result = take_one();
        ends_ = true;
        return result;
    }

private:
    using Time = std::chrono::nanoseconds;
    static Time now() { return Time{now_ns()}; }

    Result<void> take_one() {
        const Time asked_at = now();
        const auto taken = queue_.take(1, kTakeWait);
        if (!taken && !client::is_worth_retry(taken.error())) return taken.error();
        if (!taken) {
            active_at_ = now();
            if (Time due = remark_at_;
                due <= now() && remark_at_.compare_exchange_strong(due, now() + kTroubleRemarkEvery))
                remark(line_, taken.error().detail() + "; still trying");
        } else if (!taken->empty()) {
            ++busy_;
            MR_TRY_VOID(handle(taken->front(), asked_at));
            active_at_ = now();
            --busy_;
        } else if (Time since = active_at_;
                   options_.until_idle && busy_ == 0 && now() - since >= *options_.until_idle) {
            if (active_at_.compare_exchange_strong(since, now() + kTakeWait) && is_group_finished()) ends_ = true;
        }
        return ok();
    }

    // A record may be in its pause before another try, or locked by a worker that has died.
    bool is_group_finished() const {
        records::KafkaGroupsRequest request;
        request.set_action(records::KafkaGroupsRequest::DESCRIBE);
        request.set_scope(options_.group.scope);
        request.set_group(options_.group.group);
        bool is_finished = false;
        (void)with_controllers(line_, [&](Runtime, client::ControllerClient& controllers) -> Task<void> {
            const auto reply = co_await server::ask_kafka_groups(controllers, request);
            is_finished = reply && !reply->groups(0).lag_unknown() && reply->groups(0).lag() == 0;
        });
        return is_finished;
    }

    bool settle(const QueueRecord& record, Queue::Verdict verdict, Time timeout) {
        const auto outcomes =
            queue_.settle({{record.receipt, verdict}}, std::chrono::floor<std::chrono::milliseconds>(timeout));
        return outcomes && outcomes->front() == Queue::Outcome::kDone;
    }

    // Returns the program's status. Kills it if the lock may end, because another worker would then get its key.
    Result<std::optional<int>> run(const QueueRecord& record, Time locked_at) {
        // The reply may have waited in a stalled node or process, while the lock ran.
        if (const Time asked_at = now(); asked_at > locked_at + record.lock / 2) {
            if (!settle(record, Queue::Verdict::kRenew, record.lock / 2)) return std::optional<int>{};
            locked_at = asked_at;
        }
        const Time life = record.lock * 9 / 10;
        Child child;
        child.resume_parent_at(locked_at + life);
        MR_TRY_VOID(child.start(options_.path, line_.program, variables_of(record), as_text(record.event.payload)));
        while (true) {
            if (const std::optional<int> status = child.wait(kProgramCheckEvery)) return status;
            const Time asked_at = now();
            if (asked_at < locked_at + record.lock / 4) continue;
            if (!settle(record, Queue::Verdict::kRenew, locked_at + life - asked_at)) return child.wait({});
            locked_at = asked_at;
            child.resume_parent_at(locked_at + life);
        }
    }

    Result<void> handle(const QueueRecord& record, Time asked_at) {
        using enum Queue::Verdict;
        // The program would take the empty value for the real one.
        const bool is_omitted = record.event.payload.empty() &&
                                std::ranges::count(record.event.headers, "millrace.omitted", &EventHeader::name) > 0;
        const Result<std::optional<int>> ran = is_omitted ? std::optional{kRejectStatus} : run(record, asked_at);
        const std::optional<int> status = ran ? *ran : std::nullopt;
        const Queue::Verdict verdict = status == 0 ? kAccept : status == kRejectStatus ? kReject : kRelease;
        const bool is_settled = settle(record, verdict, std::max<Time>(record.lock, *line_.client.timeout));
        MR_TRY_VOID(ran);
        if (verdict == kAccept && is_settled) return ok();
        remark(line_, "offset " + std::to_string(record.offset) + " of " + record.topic + "-" +
                          std::to_string(record.partition) + ", delivery " + std::to_string(record.deliveries) + ": " +
                          (is_omitted ? "a queue cannot carry its value of over 8 MiB"
                           : status   ? "status " + std::to_string(*status)
                                      : "killed, because the lock was not renewed") +
                          (!is_settled          ? "; the server has not confirmed that, so the record may come again"
                           : verdict == kReject ? "; rejected"
                                                : "; released"));
        return ok();
    }

    const CommandLine& line_;
    Queue& queue_;
    const WorkOptions& options_;
    std::atomic<bool> ends_ = false;
    std::atomic<int> busy_ = 0;
    std::atomic<Time> active_at_ = now();
    std::atomic<Time> remark_at_ = now();
};

}  // namespace

int work_on_queue(const CommandLine& line, Queue& queue, const WorkOptions& options) {
    catch_stop_signals();
    if (options.parallel > kProgramsInUsualLimit) raise_descriptor_limit();
    Workers workers{line, queue, options};
    AsioRuntime runtime{{.disk_threads = 1, .blocking_threads = options.parallel, .seed = std::nullopt}};
    const auto work = [&](std::size_t) {
        return run_blocking(runtime.bundle().blocking, [&] { return workers.work(); });
    };
    return runtime.run_main([&]() -> Task<int> {
        const Result<void> done =
            co_await for_each_at_once(runtime.executor(), options.parallel, work, options.parallel);
        co_return done ? kDone : fail(line, done.error());
    });
}

}  // namespace millrace::cli
