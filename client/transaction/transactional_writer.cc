// SPDX-License-Identifier: Apache-2.0
#include "client/transaction/transactional_writer.h"

#include "client/bridge/home_object.h"
#include "client/transaction/transaction_core.h"
#include "client/writer/event_writer.h"

namespace millrace::client {

namespace {

// Another process may resume the transaction and commit it, so its events need the same flush as any writer's.
class TransactionDrain final : public EventDrain {
public:
    explicit TransactionDrain(std::shared_ptr<TransactionCore> transaction)
        : EventDrain{transaction->events()}, transaction_{std::move(transaction)} {}

    Task<void> stop() override { return transaction_->close(); }

private:
    const std::shared_ptr<TransactionCore> transaction_;
};

class TransactionFace final : public Transaction, public KeptAfterFork<TransactionFace> {
public:
    TransactionFace(ClientCore& client, std::shared_ptr<TransactionCore> core)
        : client_{client}, core_{std::move(core)} {}

    std::shared_ptr<TransactionCore> core_in(const ClientCore& client) const {
        return &client == &client_ ? core_ : nullptr;
    }

    TransactionId id() const override { return core_->id(); }
    EventWriter& events() override { return *events_; }

    Result<void> wait_until_visible(std::chrono::milliseconds timeout) override {
        return block_on<void>(
            client_.home, [&] { return core_->wait_until_visible(end_of_timeout(client_.runtime.clock, timeout)); });
    }
    Result<void> abort() override {
        drain_->is_loss_known = true;
        return block_on<void>(client_.home, [&] { return core_->abort(); });
    }
    Result<TransactionStatus> status() override {
        return block_on<TransactionStatus>(client_.home, [&] { return core_->status(); });
    }
    void commit_async(Completion<void> done) override {
        drain_->is_loss_known = true;
        start_at_home<void>(client_, [core = core_] { return core->commit(); }, std::move(done));
    }
    void abort_async(Completion<void> done) override {
        drain_->is_loss_known = true;
        start_at_home<void>(client_, [core = core_] { return core->abort(); }, std::move(done));
    }

private:
    Result<void> commit_at(std::optional<std::int64_t> time) override {
        drain_->is_loss_known = true;
        return block_on<void>(client_.home, [&] { return core_->commit(time); });
    }

    ClientCore& client_;
    const std::shared_ptr<void> client_owner_ = client_.owner.lock();
    const std::shared_ptr<TransactionCore> core_;
    const std::shared_ptr<EventDrain> drain_ = std::make_shared<TransactionDrain>(core_);
    const std::unique_ptr<EventWriter> events_ = wrap_writer(client_, drain_);
};

class TransactionalWriterFace final : public TransactionalWriter, public KeptAfterFork<TransactionalWriterFace> {
public:
    TransactionalWriterFace(ClientCore& client, std::shared_ptr<TransactionalWriterCore> core)
        : client_{client}, core_{std::move(core)} {}

    Result<std::unique_ptr<Transaction>> begin() override {
        return open([&] { return core_->begin(); });
    }
    void begin_async(Completion<std::unique_ptr<Transaction>> done) override {
        using Begun = std::unique_ptr<Transaction>;
        const auto start = [&client = client_, core = core_]() -> Task<Result<Begun>> {
            MR_CO_TRY(auto transaction, co_await core->begin());
            co_return Begun{std::make_unique<TransactionFace>(client, std::move(transaction))};
        };
        start_at_home<Begun>(client_, start, std::move(done));
    }
    Result<std::unique_ptr<Transaction>> resume(TransactionId id) override {
        return open([&] { return core_->resume(id); });
    }
    Result<TransactionStatus> status(TransactionId id) override {
        return block_on<TransactionStatus>(client_.home, [&] { return core_->status(id); });
    }

private:
    Result<std::unique_ptr<Transaction>> open(UniqueFunction<Task<Result<std::shared_ptr<TransactionCore>>>()> start) {
        MR_TRY(auto core, block_on<std::shared_ptr<TransactionCore>>(client_.home, std::move(start)));
        return std::unique_ptr<Transaction>{std::make_unique<TransactionFace>(client_, std::move(core))};
    }

    ClientCore& client_;
    const std::shared_ptr<void> client_owner_ = client_.owner.lock();
    const std::shared_ptr<TransactionalWriterCore> core_;
};

}  // namespace

Result<std::unique_ptr<TransactionalWriter>> make_transactional_writer(ClientCore& client, const StreamName& stream,
                                                                       const TransactionOptions& options) {
    MR_TRY(auto core, block_on<std::shared_ptr<TransactionalWriterCore>>(
                          client.home, [&] { return TransactionalWriterCore::open(client, stream, options); }));
    return std::unique_ptr<TransactionalWriter>{std::make_unique<TransactionalWriterFace>(client, std::move(core))};
}

Result<std::vector<std::shared_ptr<TransactionCore>>> cores_of(const ClientCore& client,
                                                               const std::vector<Transaction*>& transactions) {
    std::vector<std::shared_ptr<TransactionCore>> cores;
    for (const Transaction* const transaction : transactions) {
        const auto* const face = dynamic_cast<const TransactionFace*>(transaction);
        cores.push_back(face == nullptr ? nullptr : face->core_in(client));
        if (!cores.back())
            return Error{ErrorCode::kInvalidArgument, "a bookmark commits only transactions of its own client"};
    }
    return cores;
}

}  // namespace millrace::client
