// SPDX-License-Identifier: Apache-2.0
#include "client/table/table_manager.h"

#include "client/table/batcher.h"
#include "client/table/calls.h"
#include "client/table/iterator.h"

namespace millrace::client::table {

namespace {

using Kind = Batcher::Kind;

// Counts a table's asynchronous requests, and hands them to the client's thread. Any thread.
class InFlight {
public:
    struct Request {
        Kind kind;
        Result<Batch> batch;
        Batcher::Done done;
    };

    // Returns true if the caller must post a call of take(). The requests that arrive until then share that wake-up.
    bool enter(Request request, std::size_t bytes, bool may_block) {
        const MutexLock lock{mutex_};
        while (may_block && full()) changed_.wait(mutex_);
        ++requests_;
        bytes_ += bytes;
        if (closed_) request.batch = Error{ErrorCode::kClosed, "the table is closed"};
        arrived_.push_back(std::move(request));
        return arrived_.size() == 1;
    }
    std::vector<Request> take() {
        const MutexLock lock{mutex_};
        return std::exchange(arrived_, {});
    }
    void leave(std::size_t bytes) {
        const MutexLock lock{mutex_};
        const bool was_full = full();
        --requests_;
        bytes_ -= bytes;
        if (requests_ == 0 || (was_full && !full())) changed_.notify_all();
    }
    void wait() {
        const MutexLock lock{mutex_};
        while (requests_ > 0) changed_.wait(mutex_);
    }
    void close() {
        const MutexLock lock{mutex_};
        closed_ = true;
    }

private:
    bool full() const MR_REQUIRES(mutex_) { return requests_ >= 1024 || bytes_ >= 64 * 1024 * 1024; }

    Mutex mutex_;
    ConditionVariable changed_;
    std::vector<Request> arrived_ MR_GUARDED_BY(mutex_);
    std::size_t requests_ MR_GUARDED_BY(mutex_) = 0;
    std::size_t bytes_ MR_GUARDED_BY(mutex_) = 0;
    bool closed_ MR_GUARDED_BY(mutex_) = false;
};

class OpenTable final : public Table, public KeptAfterFork<OpenTable> {
public:
    using Found = std::optional<TableEntry>;
    using Versions = std::vector<TableVersion>;

    explicit OpenTable(std::shared_ptr<TableCore> core)
        : client_owner_{core->client().owner.lock()}, core_{std::move(core)} {}
    ~OpenTable() override {
        in_flight_->close();
        if (!core_->home().is_here()) in_flight_->wait();
    }

    TableConfig config() const override { return layout().config; }
    std::optional<std::string> group() const override { return layout().group; }

    Result<Found> get(const TableKey& key) override { return run<Found>(Kind::kGet, layout().batch(key)); }
    Result<TableVersion> put(const TableKey& key, std::string_view value, TableVersion expected) override {
        MR_TRY(const auto versions, run<Versions>(Kind::kPut, layout().batch(key, value, expected)));
        return versions.front();
    }
    Result<void> remove(const TableKey& key, TableVersion expected) override {
        return run<void>(Kind::kRemove, layout().batch(key, {}, expected));
    }
    Result<Versions> put_all(const std::vector<TablePut>& batch) override {
        return run<Versions>(Kind::kPut, layout().batch(batch));
    }
    Result<void> remove_all(const std::vector<TableRemoval>& batch) override {
        return run<void>(Kind::kRemove, layout().batch(batch));
    }
    Result<std::unique_ptr<TableIterator>> scan(const TableScan& scan) override { return make_iterator(core_, scan); }
    Result<std::uint64_t> size() override {
        return block_on<std::uint64_t>(core_->home(), [this] { return count_entries(core_); });
    }

    void get_async(const TableKey& key, Done<std::optional<TableEntry>> done) override {
        start(Kind::kGet, layout().batch(key), std::move(done));
    }
    void put_async(const std::vector<TablePut>& batch, Done<std::vector<TableVersion>> done) override {
        start(Kind::kPut, layout().batch(batch), std::move(done));
    }
    void remove_async(const std::vector<TableRemoval>& batch, Done<void> done) override {
        start(Kind::kRemove, layout().batch(batch), std::move(done));
    }
    Result<void> wait() override {
        MR_TRY_VOID(check_not_forked());
        if (core_->home().is_here())
            return Error{ErrorCode::kFailedPrecondition, "a callback must not call Table::wait()"};
        in_flight_->wait();
        return ok();
    }

private:
    const Layout& layout() const { return core_->layout(); }

    template <class T>
    static Result<T> result_of(Result<Batcher::Outcome> outcome) {
        if (!outcome) return std::move(outcome).error();
        if constexpr (std::is_same_v<T, Found>)
            return std::move(outcome->entry);
        else if constexpr (std::is_same_v<T, Versions>)
            return std::move(outcome->versions);
        else
            return ok();
    }

    template <class T>
    Result<T> run(Kind kind, Result<Batch> batch) {
        if (!batch) return std::move(batch).error();
        return result_of<T>(
            block_on<Batcher::Outcome>(core_->home(), [&] { return batcher_->run(kind, std::move(*batch)); }));
    }

    template <class T>
    void start(Kind kind, Result<Batch> batch, Done<T> done) {
        if (ForkWatch::is_child()) return done ? done(forked_error()) : void();
        const std::size_t bytes = batch ? batch->bytes : 0;
        auto finish = [in_flight = in_flight_, bytes,
                       done = std::move(done)](Result<Batcher::Outcome> outcome) mutable {
            if (done) done(result_of<T>(std::move(outcome)));
            done = nullptr;  // its captures must be gone when wait() returns
            in_flight->leave(bytes);
        };
        if (!in_flight_->enter({kind, std::move(batch), std::move(finish)}, bytes, !core_->home().is_here())) return;
        post(core_->home().executor, [in_flight = in_flight_, batcher = batcher_] {
            for (InFlight::Request& request : in_flight->take()) {
                if (request.batch)
                    batcher->start(request.kind, std::move(*request.batch), std::move(request.done));
                else
                    request.done(std::move(request.batch).error());
            }
        });
    }

    const std::shared_ptr<void> client_owner_;
    const std::shared_ptr<TableCore> core_;
    const std::shared_ptr<Batcher> batcher_ = std::make_shared<Batcher>(core_);
    const std::shared_ptr<InFlight> in_flight_ = std::make_shared<InFlight>();
};

class Manager final : public TableManager {
public:
    explicit Manager(ClientCore& client) : client_{client} {}

    Result<bool> create(const TableName& name, const TableConfig& config) override {
        return block_on<bool>(client_.home, [&] { return create_table(client_.controller, name, config); });
    }
    Result<std::vector<std::string>> list(const std::string& scope) override {
        return block_on<std::vector<std::string>>(client_.home, [&] { return list_tables(client_.controller, scope); });
    }
    Result<std::unique_ptr<Table>> open(const TableName& name, TableOptions options) override {
        if (options.timeout.count() < 1 || options.timeout > std::chrono::hours{1}) {
            return Error{
                ErrorCode::kInvalidArgument,
                "TableOptions::timeout is " + std::to_string(options.timeout.count()) + " ms; it can be 1 ms to 1 h"};
        }
        MR_TRY(Layout layout, block_on<Layout>(client_.home, [&] { return fetch_layout(client_.controller, name); }));
        auto core = std::make_shared<TableCore>(client_, window_, std::move(layout), options);
        return std::unique_ptr<Table>{std::make_unique<OpenTable>(std::move(core))};
    }
    Result<void> remove(const TableName& name) override {
        return block_on<void>(client_.home, [&] { return delete_table(client_.controller, name); });
    }

private:
    ClientCore& client_;
    SendWindow window_;
};

}  // namespace

std::unique_ptr<TableManager> make_table_manager(ClientCore& client) { return std::make_unique<Manager>(client); }

}  // namespace millrace::client::table
