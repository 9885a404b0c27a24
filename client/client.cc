// SPDX-License-Identifier: Apache-2.0
//
// The client factory. Only this file binds the client to a real event loop with its own thread.
#include "millrace/client.h"

#include <csignal>
#include <thread>
#include <utility>

#include "client/access/connector.h"
#include "client/batch/batch.h"
#include "client/bookmark/bookmark_calls.h"
#include "client/bytes/byte_streams.h"
#include "client/client_core.h"
#include "client/group/group_manager.h"
#include "client/queue/queue_calls.h"
#include "client/reader/event_reader.h"
#include "client/schemas/schema_calls.h"
#include "client/streams/stream_admin.h"
#include "client/synchronizer/synchronizer.h"
#include "client/table/table_manager.h"
#include "client/transaction/transactional_writer.h"
#include "client/writer/event_writer.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/telemetry/log.h"
#include "common/telemetry/thread_log.h"

namespace millrace {

namespace {

// An event loop on a thread of its own. Call stop() before destruction.
struct ClientThread {
    // All other threads descend from this one, and inherit its mask. So the program's signals reach only its own
    // threads.
    explicit ClientThread(decltype(ClientOptions::log) log) {
        sigset_t blocked;
        sigset_t before;
        ::sigfillset(&blocked);
        for (const int fault : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGTRAP, SIGSYS, SIGPROF})
            ::sigdelset(&blocked, fault);
        ::pthread_sigmask(SIG_BLOCK, &blocked, &before);
        runtime.start_thread("millrace-client");
        ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
        if (!log) return;
        post(runtime.executor(), [log = std::move(log)] {
            log_line::thread_observer() = [log](log_line::Level level, std::string_view line) {
                log(static_cast<LogLevel>(level), line);
            };
        });
    }

    client::Home find_home() {
        const client::Home nobody{runtime.executor(), std::thread::id{}};
        const auto thread = client::block_on<std::thread::id>(
            nobody, []() -> Task<Result<std::thread::id>> { co_return std::this_thread::get_id(); });
        return {runtime.executor(), thread.value()};
    }
    void stop() {
        runtime.stop();
        runtime.join();
    }

    client::ForkWatch fork_watch;
    AsioRuntime runtime{AsioRuntimeOptions{.disk_threads = 1, .blocking_threads = 1, .seed = std::nullopt}};
};

// The part of a client that lasts until its last writer is gone too.
struct ClientParts {
    ClientParts(const ClientOptions& options, std::unique_ptr<ClientThread> thread_in, client::Home home,
                std::unique_ptr<client::Connector> connector_in)
        : thread{std::move(thread_in)},
          connector{std::move(connector_in)},
          core{connector->runtime(), home, connector->rpc(), connector->controllers(),
               client::Timeouts{options.connect_timeout, options.retry_timeout}} {
        core.tokens.set_policy(connector->token_policy());
        core.connections.asks_for_compression = options.compress;
    }
    ~ClientParts() { thread->stop(); }

    // A callback may be the last owner, and its thread cannot join itself.
    static void destroy(ClientParts* parts) {
        if (parts->core.home.is_here()) return std::thread{destroy, parts}.detach();
        delete parts;
    }

    std::unique_ptr<ClientThread> thread;
    std::unique_ptr<client::Connector> connector;
    client::ClientCore core;
};

class ClientOnAThread final : public Client, public client::KeptAfterFork<ClientOnAThread> {
public:
    explicit ClientOnAThread(std::shared_ptr<ClientParts> parts) : parts_{std::move(parts)} { core_.owner = parts_; }

    ~ClientOnAThread() override {
        if (core_.home.is_here()) {
            spawn(core_.runtime.executor, [parts = parts_] { return parts->core.close(); });
            return;
        }
        (void)client::block_on<bool>(core_.home, [this]() -> Task<Result<bool>> {
            co_await core_.close();
            co_return true;
        });
    }

    StreamManager& streams() override { return *streams_; }
    GroupManager& groups() override { return *groups_; }
    TableManager& tables() override { return *tables_; }
    BookmarkManager& bookmarks() override { return *bookmarks_; }
    SchemaRegistry& schemas() override { return *schemas_; }

    Result<std::unique_ptr<EventWriter>> create_writer(const StreamName& stream, WriterOptions options) override {
        return client::make_event_writer(core_, stream, options);
    }

    Result<std::unique_ptr<EventReader>> create_reader(const StreamName& stream, ReaderOptions options) override {
        return client::make_event_reader(core_, stream, options);
    }

    Result<std::vector<BatchRange>> batch_ranges(const StreamName& stream, const BatchOptions& options) override {
        return client::block_on<std::vector<BatchRange>>(
            core_.home, [&] { return client::find_batch_ranges(core_, stream, options); });
    }

    Result<std::unique_ptr<EventReader>> create_batch_reader(const BatchRange& range) override {
        return client::make_batch_reader(core_, range);
    }

    Result<std::unique_ptr<ByteWriter>> create_byte_writer(const StreamName& stream) override {
        return client::make_byte_writer(core_, stream);
    }

    Result<std::unique_ptr<ByteReader>> create_byte_reader(const StreamName& stream) override {
        return client::make_byte_reader(core_, stream);
    }

    Result<std::unique_ptr<StateSynchronizer>> create_synchronizer(const StreamName& stream,
                                                                   SharedState& state) override {
        return client::make_synchronizer(core_, stream, state);
    }

    Result<std::unique_ptr<TransactionalWriter>> create_transactional_writer(
        const StreamName& stream, const TransactionOptions& options) override {
        return client::make_transactional_writer(core_, stream, options);
    }

    Result<std::unique_ptr<Queue>> open_queue(const GroupName& share_group) override {
        return client::open_queue(core_, share_group);
    }

private:
    const std::shared_ptr<ClientParts> parts_;
    client::ClientCore& core_ = parts_->core;
    std::unique_ptr<StreamManager> streams_ = client::make_stream_manager(core_);
    std::unique_ptr<GroupManager> groups_ = client::make_group_manager(core_);
    std::unique_ptr<TableManager> tables_ = client::table::make_table_manager(core_);
    std::unique_ptr<BookmarkManager> bookmarks_ = client::make_bookmark_manager(core_);
    std::unique_ptr<SchemaRegistry> schemas_ = client::make_schema_registry(core_);
};

Result<void> check_timeout(std::string_view name, std::chrono::milliseconds value, bool zero_allowed) {
    if (value.count() == 0 && zero_allowed) return ok();
    if (value >= std::chrono::milliseconds{1} && value <= std::chrono::hours{1}) return ok();
    return Error{ErrorCode::kInvalidArgument, "ClientOptions::" + std::string{name} + " is " +
                                                  std::to_string(value.count()) + " ms; it can be 1 ms to 1 h" +
                                                  (zero_allowed ? ", or 0 for no bound" : "")};
}

}  // namespace

Result<std::unique_ptr<Client>> Client::create(ClientOptions options) {
    MR_TRY_VOID(check_timeout("connect_timeout", options.connect_timeout, false));
    MR_TRY_VOID(check_timeout("retry_timeout", options.retry_timeout, true));
    MR_TRY_VOID(client::check_not_forked());
    auto thread = std::make_unique<ClientThread>(options.log);
    const client::Home home = thread->find_home();
    auto connector = client::block_on<std::unique_ptr<client::Connector>>(
        home, [&] { return client::Connector::open(thread->runtime.bundle(), options); });
    if (!connector) {
        thread->stop();
        return std::move(connector).error();
    }
    std::shared_ptr<ClientParts> parts{new ClientParts{options, std::move(thread), home, std::move(*connector)},
                                       ClientParts::destroy};
    return std::unique_ptr<Client>{std::make_unique<ClientOnAThread>(std::move(parts))};
}

}  // namespace millrace
