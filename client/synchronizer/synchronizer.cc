// SPDX-License-Identifier: Apache-2.0
#include "client/synchronizer/synchronizer.h"

#include <utility>

#include "client/bridge/home_object.h"
#include "client/state/state_log.h"
#include "client/streams/stream_admin.h"

namespace millrace::client {
namespace {

// The log's counters change only while a call of this class blocks, so the caller's thread may read them.
class BlockingSynchronizer final : public StateSynchronizer, public KeptAfterFork<BlockingSynchronizer> {
public:
    BlockingSynchronizer(ClientCore& client, const StreamName& stream, SharedState& state)
        : client_{client}, log_{std::make_shared<StateLog>(client, stream)}, state_{state} {}
    ~BlockingSynchronizer() override { close_at_home(client_, log_); }

    Result<void> open() {
        MR_TRY_VOID(fetch());
        while (!log_->initialized()) {
            const Bytes first = Bytes::copy_of(state_.snapshot());
            MR_TRY_VOID(call<bool>([&] { return log_->initialize(first); }));
            MR_TRY_VOID(fetch());
        }
        return ok();
    }

    Result<bool> fetch() override {
        MR_TRY(const auto records, call<std::vector<StateRecord>>([&] { return log_->fetch(); }));
        for (const StateRecord& record : records) MR_TRY_VOID(deliver(record));
        return !records.empty();
    }

    Result<bool> wait_for_change(std::chrono::milliseconds timeout) override {
        const MonotonicTime end = end_of_timeout(client_.runtime.clock, timeout);
        while (true) {
            MR_TRY(const bool changed, fetch());
            if (changed || client_.runtime.clock.now() >= end) return changed;
            MR_TRY_VOID(call<bool>([&]() -> Task<Result<bool>> {
                co_return co_await log_->segment().wait_beyond(log_->revision(), end);
            }));
        }
    }

    Result<bool> update(const std::function<std::vector<std::string>()>& decide) override {
        if (!intact_) return intact_.error();
        for (bool fetched = false;; fetched = true) {
            const StateRecord record{.snapshot = false, .parts = copies_of(decide())};
            if (!record.parts.empty()) {
                MR_TRY(const bool stored, call<bool>([&] { return log_->append(record.parts); }));
                if (stored) {
                    MR_TRY_VOID(deliver(record));
                    return true;
                }
            } else if (fetched) {
                // Even the decision to change nothing must be based on the current state.
                return false;
            }
            MR_TRY_VOID(fetch());
        }
    }

    Result<void> update_unconditionally(const std::vector<std::string>& updates) override {
        if (updates.empty()) return intact_;
        return call<void>([&] { return log_->append_unconditionally(copies_of(updates)); });
    }

    Result<void> compact() override {
        while (true) {
            MR_TRY_VOID(fetch());
            const Bytes snapshot = Bytes::copy_of(state_.snapshot());
            MR_TRY(const bool stored, call<bool>([&] { return log_->compact(snapshot); }));
            if (stored) return ok();
        }
    }

    std::int64_t bytes_since_snapshot() const override { return log_->bytes_since_snapshot(); }
    std::int64_t revision() const override { return log_->revision(); }

private:
    template <class T>
    Result<T> call(UniqueFunction<Task<Result<T>>()> start) {
        if (!intact_) return intact_.error();
        return block_on<T>(client_.home, std::move(start));
    }

    static std::vector<Bytes> copies_of(const std::vector<std::string>& updates) {
        std::vector<Bytes> copies;
        for (const std::string& update : updates) copies.push_back(Bytes::copy_of(update));
        return copies;
    }

    Result<void> deliver(const StateRecord& record) {
        for (const Bytes& part : record.parts) {
            // This error remains if the application throws. It also rejects re-entrant calls from the application.
            intact_ = Error{ErrorCode::kFailedPrecondition,
                            "SharedState::restore() or apply() has not returned, so the state is incomplete"};
            intact_ = record.snapshot ? state_.restore(as_text(part)) : state_.apply(as_text(part));
            if (!intact_) return intact_.error();
        }
        return ok();
    }

    ClientCore& client_;
    const std::shared_ptr<void> client_owner_ = client_.owner.lock();
    const std::shared_ptr<StateLog> log_;
    SharedState& state_;
    Result<void> intact_ = ok();  // an error once the state has missed a record
};

}  // namespace

Result<std::unique_ptr<StateSynchronizer>> make_synchronizer(ClientCore& client, const StreamName& stream,
                                                             SharedState& state) {
    const auto streams = make_stream_manager(client);
    MR_TRY(const StreamConfig config, streams->configuration(stream));
    MR_TRY(const std::string topic, streams->topic_name(stream));
    if (!topic.empty()) {
        return Error{
            ErrorCode::kFailedPrecondition,
            "stream " + stream.to_string() + " is a topic, which cannot hold a shared state. Use a plain stream"};
    }
    if (config.scaling.by != ScalingPolicy::By::kHand || config.retention.by != RetentionPolicy::By::kNothing) {
        return Error{ErrorCode::kFailedPrecondition, "stream " + stream.to_string() +
                                                         " has a scaling or retention policy, which would destroy a "
                                                         "shared state. Use a stream without policies"};
    }
    auto synchronizer = std::make_unique<BlockingSynchronizer>(client, stream, state);
    MR_TRY_VOID(synchronizer->open());
    return std::unique_ptr<StateSynchronizer>{std::move(synchronizer)};
}

}  // namespace millrace::client
