// SPDX-License-Identifier: Apache-2.0
#include "cli/transfer/queue_work.h"

#include <algorithm>
#include <atomic>
#include <csignal>
#include <filesystem>
#include <utility>

#include "cli/transfer/outage.h"
#include "cli/transfer/queue_watch.h"
#include "client/segment/retry.h"
#include "common/base/mutex.h"
#include "common/base/text.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/runtime/at_once.h"
#include "server/events/record_json.h"
#include "server/os/child.h"
#include "server/os/clocks.h"
#include "server/os/machine.h"
#include "server/os/output.h"
#include "server/os/signals.h"

namespace millrace::cli {
namespace {

constexpr int kRejectStatus = 65;     // EX_DATAERR
constexpr int kTemporaryStatus = 75;  // EX_TEMPFAIL
// A shell ends with these.
constexpr int kNotExecutableStatus = 126;
constexpr int kNotFoundStatus = 127;
// The kernel takes 128 KiB for a variable, and a byte can take six in JSON.
constexpr std::size_t kRecordVariableBytes = 16 * 1024;
// A lock's time counts from the start of its take, so a longer wait would need a renewal before the program.
constexpr std::chrono::seconds kTakeWait{3};
// With --until-idle, the command ends sooner than an interruption would end a take.
constexpr std::chrono::milliseconds kIdleCheckEvery{400};
constexpr std::chrono::milliseconds kProgramCheckEvery{50};
constexpr std::chrono::seconds kStopSignalLag{1};
constexpr std::chrono::seconds kTroubleRemarkEvery{10};
constexpr std::chrono::milliseconds kSuperviseEvery{100};
constexpr std::chrono::seconds kLossCheckEvery{10};
// With --until-idle, an outage ends the command after this time.
constexpr std::chrono::seconds kOutagePatience{30};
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

std::string place_of(const QueueRecord& record) {
    return "offset " + std::to_string(record.offset) + " of " + record.topic + "-" + std::to_string(record.partition);
}

bool is_last_delivery(const QueueRecord& record) {
    return record.delivery_limit > 0 && record.deliveries >= record.delivery_limit;
}

// Each worker calls work() on a thread of its own, and one more thread calls supervise().
class Workers {
public:
    Workers(const CommandLine& line, Queue& queue, const WorkOptions& options)
        : line_{line}, queue_{queue}, options_{options} {}

    Result<void> work() {
        Result<void> result = ok();
        for (std::optional<Result<Delivery>> next; result && (next || !ends());) {
            const std::optional<Result<Delivery>> delivery = next ? std::exchange(next, {}) : await_record();
            if (!delivery) continue;
            result = *delivery ? handle(**delivery, next) : delivery->error();
            if (result && !next) next = take(Time{0});
            --busy_;
        }
        ends_ = true;
        return result;
    }

    // With --until-idle, it ends the workers, and fails unless the group has finished all records well.
    Result<void> supervise() {
        using enum QueueWatch::Progress;
        for (Time looked_at = now() - kLossCheckEvery; !ends(); rest(kSuperviseEvery)) {
            const bool is_quiet = options_.until_idle && busy_ == 0;
            if (is_quiet && has_given_up()) return end_with("records keep failing, and none succeeds");
            const bool is_idle = is_quiet && now() - active_at_.load() >= *options_.until_idle;
            if (now() - looked_at < (is_idle ? Time{kIdleCheckEvery} : Time{kLossCheckEvery})) continue;
            const QueueWatch::Progress progress = watch_.look();
            looked_at = now();
            if (is_idle && progress == kStuck) return end_with("only failing records remain");
            if (is_idle && progress == kFinished) ends_ = true;
        }
        queue_.interrupt();
        if (!options_.until_idle || watch_.dropped() == 0) return ok();
        return Error{ErrorCode::kFailedPrecondition,
                     "the group has dropped " + counted(static_cast<std::uint64_t>(watch_.dropped()), "record") +
                         " without an acknowledgement or an individual dead letter; see " + describe_command()};
    }

private:
    using Time = std::chrono::nanoseconds;
    struct Delivery {
        QueueRecord record;
        Time asked_at;
    };

    static Time now() { return Time{now_ns()}; }
    static void rest(Time time) { sleep_until_ns((now() + time).count()); }
    bool ends() const { return ends_ || stop_requested(); }
    std::string describe_command() const { return "'millrace group describe " + options_.group.to_string() + "'"; }
    Error end_with(const std::string& why) {
        ends_ = true;
        return {ErrorCode::kFailedPrecondition, why + ". They stay in the queue; see " + describe_command()};
    }
    bool has_given_up() {
        const MutexLock lock{mutex_};
        return options_.until_idle && outage_.has_lasted(std::max<Time>(kOutagePatience, *options_.until_idle), now());
    }
    Time pace() {
        const MutexLock lock{mutex_};
        return outage_.pace();
    }

    // Only one idle worker asks the server, and the others wait for their turn. That also sets the pace in an outage.
    std::optional<Result<Delivery>> await_record() {
        const MutexLock turn{asking_};
        for (const Time began = now(); !ends();) {
            if (now() < began + pace() || has_given_up())
                rest(kProgramCheckEvery);
            else if (std::optional<Result<Delivery>> delivery =
                         take(options_.until_idle ? Time{kIdleCheckEvery} : Time{kTakeWait}))
                return delivery;
        }
        return std::nullopt;
    }

    // Counts the worker as busy, unless it returns nothing.
    std::optional<Result<Delivery>> take(Time wait) {
        if (wait == Time{0} && (ends() || pace() > Time{0})) return std::nullopt;
        const Time asked_at = now();
        auto taken = queue_.take(1, std::chrono::floor<std::chrono::milliseconds>(wait));
        if (!taken && client::is_worth_retry(taken.error())) {
            active_at_ = now();
            if (Time due = remark_at_;
                due <= now() && remark_at_.compare_exchange_strong(due, now() + kTroubleRemarkEvery))
                remark(line_, taken.error().detail() + "; still trying");
            return std::nullopt;
        }
        if (taken && taken->empty()) return std::nullopt;
        ++busy_;
        if (!taken) return Result<Delivery>{taken.error()};
        return Result<Delivery>{Delivery{std::move(taken->front()), asked_at}};
    }

    bool settle(const QueueRecord& record, Queue::Verdict verdict, Time timeout, Time pause = Time{0}) {
        using std::chrono::floor, std::chrono::milliseconds;
        const auto outcomes =
            queue_.settle({{record.receipt, verdict, floor<milliseconds>(pause), true}}, floor<milliseconds>(timeout));
        return outcomes && outcomes->front() == Queue::Outcome::kDone;
    }

    // Returns the program's status. Kills it if the lock may end, because another worker would then get its key.
    // An error means that the program can work on no record.
    Result<std::optional<int>> run(const QueueRecord& record, Time locked_at) {
        // The reply may have waited in a stalled node or process, while the lock ran.
        if (const Time asked_at = now(); asked_at > locked_at + record.lock / 2) {
            if (!settle(record, Queue::Verdict::kRenew, record.lock / 2)) return std::optional<int>{};
            locked_at = asked_at;
        }
        const Time life = record.lock * 9 / 10;
        const std::string program = "the program '" + line_.program.front() + "'";
        Child child;
        child.resume_parent_at(locked_at + life);
        MR_TRY_VOID(child.start(options_.path, line_.program, variables_of(record), as_text(record.event.payload)));
        std::optional<int> status;
        while (!(status = child.wait(kProgramCheckEvery))) {
            const Child::Stop stop = child.take_stop();
            if (stop == Child::Stop::kForTerminal) {
                return Error{ErrorCode::kFailedPrecondition,
                             program + " was stopped, because it uses the terminal. Let it run without one"};
            }
            if (stop == Child::Stop::kBySignal)
                remark(line_, place_of(record) + ": " + program + " is stopped, and keeps its record until it resumes");
            const Time asked_at = now();
            if (asked_at < locked_at + record.lock / 4) continue;
            if (!settle(record, Queue::Verdict::kRenew, locked_at + life - asked_at)) {
                status = child.wait({});
                break;
            }
            locked_at = asked_at;
            child.resume_parent_at(locked_at + life);
        }
        // The program shares these outputs, and would fail in the same way on every record.
        if (status.value_or(0) != 0 &&
            (standard_output_closed() || Output{kStandardOutput}.closed() || Output{kStandardError}.closed()))
            return Error{ErrorCode::kFailedPrecondition, program + " has failed, and its output is closed"};
        // Some programs ignore a broken pipe. They would finish the whole queue, while all their results are lost.
        // A terminal that has hung up is no reason to stop.
        if (std::error_code none;
            Output{kStandardOutput}.closed() && !std::filesystem::is_character_file("/dev/stdout", none))
            return Error{ErrorCode::kFailedPrecondition, "the output is closed"};
        if (status != kNotExecutableStatus && status != kNotFoundStatus) return status;
        return Error{ErrorCode::kFailedPrecondition, program + " has ended with status " + std::to_string(*status) +
                                                         ", so it cannot " +
                                                         (status == kNotFoundStatus ? "find" : "run") + " a command"};
    }

    // Returns the record's pause if it is not to blame for a failure.
    std::optional<Time> note_status(const QueueRecord& record, int status) {
        using enum Outage::Stake;
        if (status == kRejectStatus) return std::nullopt;
        // A service manager may have sent its stop signal to the program too, and the program may have been faster.
        const Time until = now() + (status == 128 + SIGTERM || status == 128 + SIGINT ? kStopSignalLag : Time{0});
        while (!stop_requested() && now() < until) rest(kProgramCheckEvery);
        if (status != 0 && stop_requested()) return Time{0};
        const MutexLock lock{mutex_};
        const bool was_slow = outage_.pace() > Time{0};
        std::optional<Time> pause;
        if (status == 0) {
            outage_.note_success();
        } else {
            const Outage::Stake stake = record.delivery_limit == 0 ? kNone
                                        : is_last_delivery(record) ? kLastDelivery
                                                                   : kDelivery;
            pause = outage_.note_failure(place_of(record), stake, now(), status == kTemporaryStatus);
        }
        if (was_slow != (outage_.pace() > Time{0})) {
            remark(line_, was_slow ? "a record has succeeded; back at full speed"
                                   : "several records fail, and none succeeds; slowing down");
        }
        if (pause && !outage_.has_succeeded() && !std::exchange(has_explained_, true)) {
            remark(line_,
                   "the program has not succeeded yet, so its failures count against no record. To give up a bad "
                   "record, let it exit with status 65");
        }
        return pause;
    }

    // It may take the worker's `next` record.
    Result<void> handle(const Delivery& delivery, std::optional<Result<Delivery>>& next) {
        using enum Queue::Verdict;
        const QueueRecord& record = delivery.record;
        // The program would take the empty value for the real one.
        const bool is_omitted = record.event.payload.empty() &&
                                std::ranges::count(record.event.headers, "millrace.omitted", &EventHeader::name) > 0;
        const Result<std::optional<int>> ran =
            is_omitted ? std::optional{kRejectStatus} : run(record, delivery.asked_at);
        // The other workers must not take the record that this one returns.
        if (!ran) ends_ = true;
        const std::optional<int> status = ran ? *ran : std::nullopt;
        const std::optional<Time> pause = status ? note_status(record, *status) : Time{0};
        const Queue::Verdict verdict = pause                     ? kReturn
                                       : status == 0             ? kAccept
                                       : status == kRejectStatus ? kReject
                                                                 : kRelease;
        // Without a pause, the same record would come until it dies, and no other could show an outage.
        if (verdict == kRelease) next = take(Time{0});
        const bool is_settled =
            settle(record, verdict, std::max<Time>(record.lock, *line_.client.timeout), pause.value_or(Time{0}));
        if (!ran) return Error{ran.error().code(), ran.error().detail() + "; its record stays in the queue"};
        // A record that fails without end must not prevent the idle time.
        if (verdict != kRelease || record.delivery_limit > 0 || record.deliveries == 1) active_at_ = now();
        if (verdict == kAccept && is_settled) return ok();
        const bool dies = verdict == kReject || (verdict == kRelease && is_last_delivery(record));
        if (dies && is_settled) watch_.note_death();
        remark(line_, place_of(record) + ", delivery " + std::to_string(record.deliveries) + ": " +
                          (is_omitted ? "a queue cannot carry its value of over 8 MiB"
                           : status   ? "status " + std::to_string(*status)
                                      : "killed, because the lock was not renewed") +
                          (!is_settled          ? "; the server has not confirmed that, so the record may come again"
                           : verdict == kReject ? "; rejected, so the record is dead"
                           : dies               ? "; that was its last delivery, so the record is dead"
                           : verdict == kReturn ? "; released, and the delivery does not count"
                                                : "; released"));
        return ok();
    }

    const CommandLine& line_;
    Queue& queue_;
    const WorkOptions& options_;
    QueueWatch watch_{line_, options_.group};
    Mutex asking_;
    Mutex mutex_;
    Outage outage_ MR_GUARDED_BY(mutex_);
    bool has_explained_ MR_GUARDED_BY(mutex_) = false;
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
    const std::size_t threads = options.parallel + 1;
    AsioRuntime runtime{{.disk_threads = 1, .blocking_threads = threads, .seed = std::nullopt}};
    const auto work = [&](std::size_t index) {
        return run_blocking(runtime.bundle().blocking,
                            [&, index] { return index == 0 ? workers.supervise() : workers.work(); });
    };
    return runtime.run_main([&]() -> Task<int> {
        const Result<void> done = co_await for_each_at_once(runtime.executor(), threads, work, threads);
        co_return done ? kDone : fail(line, done.error());
    });
}

}  // namespace millrace::cli
