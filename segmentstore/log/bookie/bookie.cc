// SPDX-License-Identifier: Apache-2.0
//
// Joins the store with its two kinds of connections, and stops them together.
#include "segmentstore/log/bookie/bookie.h"

#include <utility>

#include "segmentstore/log/bookie/bookie_port.h"
#include "segmentstore/log/bookie/ledger_store.h"
#include "segmentstore/log/bookie/local_connection.h"

namespace millrace::bookie {

namespace {

class BookieImpl final : public Bookie {
public:
    BookieImpl(Runtime runtime, const BookieOptions& options)
        : runtime_{runtime},
          id_{options.id},
          store_{runtime, stopping_on_failure(options)},
          port_{runtime, store_, options.id, bookkeeper::master_key(options.password), options.memory_bytes} {}

    Task<Result<void>> start() {
        Result<void> opened = co_await store_.open();
        started_ = opened.ok();
        co_return opened;
    }

    Task<Result<Endpoint>> listen(Endpoint endpoint) override { return port_.listen(std::move(endpoint)); }

    std::shared_ptr<ledger::BookieConnection> connect() override {
        auto connection = make_local_connection(runtime_, id_, store_, calls_);
        if (calls_.closed()) connection->close();
        std::erase_if(connections_, [](const auto& one) { return one.expired(); });
        connections_.push_back(connection);
        return connection;
    }

    Task<Result<void>> remove(LedgerId id) override {
        MR_CO_TRY(const Gate::Pass pass, calls_.enter());
        co_return co_await store_.remove(id);
    }

    Task<Result<void>> distrust(std::string reason) override {
        MR_CO_TRY(const Gate::Pass pass, calls_.enter());
        co_return co_await store_.distrust(std::move(reason));
    }

    Task<Result<void>> trust() override {
        MR_CO_TRY(const Gate::Pass pass, calls_.enter());
        co_return co_await store_.trust();
    }

    std::vector<HeldLedger> ledgers() const override { return store_.ledgers(); }
    void erase() override { store_.erase(); }
    std::string erasure_obstacle() const override { return store_.erasure_obstacle(); }
    BookieStatus status() const override { return store_.status(); }
    void set_read_only(bool read_only) override { store_.set_read_only(read_only); }
    const InstanceId& instance() const override { return store_.instance(); }
    std::uint64_t written() const override { return store_.written(); }
    std::uint64_t written_before_open() const override { return store_.written_before_open(); }

    Task<void> close() override {
        stop_serving();
        co_await port_.close();
        co_await calls_.close();
        co_await store_.close();
    }

private:
    BookieOptions stopping_on_failure(BookieOptions options) {
        options.on_failure = [this, notify = std::move(options.on_failure)](const Error& error) {
            stop_serving();
            // Before the start, open() returns the error.
            if (notify && started_) notify(error);
        };
        return options;
    }

    void stop_serving() {
        calls_.shut();
        port_.shut();
        for (const auto& one : std::exchange(connections_, {})) {
            if (const auto connection = one.lock()) connection->close();
        }
    }

    Runtime runtime_;
    const BookieId id_;
    LedgerStore store_;
    BookiePort port_;
    std::vector<std::weak_ptr<ledger::BookieConnection>> connections_;
    bool started_ = false;
    Gate calls_;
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
