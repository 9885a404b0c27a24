// SPDX-License-Identifier: Apache-2.0
//
// Joins the store with its two kinds of connections, and stops them together.
#include "segmentstore/log/bookie/bookie.h"

#include <utility>

#include "common/runtime/crossing.h"
#include "segmentstore/log/bookie/bookie_port.h"
#include "segmentstore/log/bookie/ledger_store.h"
#include "segmentstore/log/bookie/local_connection.h"

namespace millrace::bookie {

namespace {

loops::JournalLoop journal_loop(const Runtime& main, const BookieOptions& options) {
    return options.loops != nullptr && options.loops->journal ? *options.loops->journal : loops::JournalLoop{main};
}

class BookieImpl final : public Bookie {
public:
    BookieImpl(Runtime runtime, const BookieOptions& options)
        : runtime_{runtime},
          id_{options.id},
          store_{journal_loop(runtime, options).runtime, stopping_on_failure(options)},
          shared_{std::make_shared<SharedStore>(journal_loop(runtime, options), store_)},
          port_{runtime, shared_, options} {}

    Task<Result<void>> start() {
        Result<void> opened = co_await change([this] { return store_.open(); });
        started_ = opened.ok();
        co_return opened;
    }

    Task<Result<Endpoint>> listen(Endpoint endpoint) override { return port_.listen(std::move(endpoint)); }

    std::shared_ptr<ledger::BookieConnection> connect() override { return connect(runtime_); }
    std::shared_ptr<ledger::BookieConnection> connect(const Runtime& loop) override {
        return make_local_connection(loop, id_, shared_);
    }

    Task<Result<void>> remove(LedgerId id) override {
        return change([this, id] { return store_.remove(id); });
    }
    Task<Result<void>> distrust(std::string reason) override {
        return change([this, reason = std::move(reason)] { return store_.distrust(reason); });
    }
    Task<Result<void>> trust() override {
        return change([this] { return store_.trust(); });
    }

    std::vector<HeldLedger> ledgers() const override { return shared_->look(std::mem_fn(&LedgerStore::ledgers)); }
    void erase() override {
        shared_->loop.while_paused([this] { store_.erase(); });
    }
    std::string erasure_obstacle() const override { return shared_->look(std::mem_fn(&LedgerStore::erasure_obstacle)); }
    BookieStatus status() const override { return shared_->look(std::mem_fn(&LedgerStore::status)); }
    void set_read_only(bool read_only) override {
        shared_->loop.while_paused([&] { store_.set_read_only(read_only); });
    }
    std::uint64_t written() const override { return shared_->look(std::mem_fn(&LedgerStore::written)); }
    // These two never change once the store is open.
    const InstanceId& instance() const override { return store_.instance(); }
    std::uint64_t written_before_open() const override { return store_.written_before_open(); }

    Task<void> close() override {
        shared_->stopped = true;
        co_await port_.close();
        co_await changes_.close();
        (void)co_await on_journal([this]() -> Task<Result<void>> {
            co_await shared_->calls.close();
            co_await store_.close();
            co_return ok();
        });
    }

private:
    using Change = UniqueFunction<Task<Result<void>>()>;

    bool has_journal_loop() const { return shared_->loop.runtime.executor != runtime_.executor; }

    Task<Result<void>> on_journal(Change work) {
        if (has_journal_loop()) co_return co_await on(shared_->loop.runtime.executor, std::move(work));
        co_return co_await work();
    }

    Task<Result<void>> change(Change work) {
        if (shared_->stopped) changes_.shut();
        MR_CO_TRY(const Gate::Pass pass, changes_.enter());
        co_return co_await on_journal(std::move(work));
    }

    BookieOptions stopping_on_failure(BookieOptions options) {
        options.on_failure = [this, notify = std::move(options.on_failure)](const Error& error) {
            shared_->stopped = true;
            const auto report = [this, notify, error] {
                port_.shut();
                // Before the start, open() returns the error.
                if (notify && started_) notify(error);
            };
            // This arrives before close() returns from the journal's loop.
            has_journal_loop() ? post(runtime_.executor, report) : report();
        };
        return options;
    }

    Runtime runtime_;
    const BookieId id_;
    LedgerStore store_;
    const std::shared_ptr<SharedStore> shared_;
    BookiePort port_;
    bool started_ = false;
    Gate changes_;
};

}  // namespace

Task<Result<std::unique_ptr<Bookie>>> Bookie::open(Runtime runtime, BookieOptions options) {
    auto bookie = std::make_unique<BookieImpl>(runtime, options);
    Result<void> started = co_await bookie->start();
    if (!started) {
        co_await bookie->close();
        co_return std::move(started).error();
    }
    std::unique_ptr<Bookie> opened = std::move(bookie);
    co_return std::move(opened);
}

}  // namespace millrace::bookie
