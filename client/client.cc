// SPDX-License-Identifier: Apache-2.0
//
// The public client, which binds the core to a real event loop with its own thread.
#include "millrace/client.h"

#include <thread>
#include <utility>

#include "client/access/connector.h"
#include "client/batch/batch.h"
#include "client/bookmark/bookmark_calls.h"
#include "client/bridge/home_object.h"
#include "client/bridge/library_thread.h"
#include "client/bytes/byte_streams.h"
#include "client/core_of.h"
#include "client/group/group_manager.h"
#include "client/queue/queue_calls.h"
#include "client/reader/event_reader.h"
#include "client/schemas/schema_calls.h"
#include "client/streams/stream_admin.h"
#include "client/synchronizer/synchronizer.h"
#include "client/table/table_manager.h"
#include "client/transaction/transactional_writer.h"
#include "client/writer/event_writer.h"

namespace millrace {

namespace {

// The part of a client that lasts until its last writer is gone too.
struct ClientParts {
    ClientParts(const ClientOptions& options, std::unique_ptr<client::LibraryThread> thread_in,
                std::unique_ptr<client::Connector> connector_in)
        : thread{std::move(thread_in)},
          connector{std::move(connector_in)},
          core{connector->runtime(), thread->home(), connector->rpc(), connector->controllers(),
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

    std::unique_ptr<client::LibraryThread> thread;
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

    client::ClientCore& core() { return core_; }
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

    void abandon() override {
        client::start_at_home<void>(core_,
                                    [&core = core_]() -> Task<Result<void>> {
                                        co_await core.abandon();
                                        co_return ok();
                                    },
                                    {});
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

client::ClientCore& client::core_of(Client& client) { return static_cast<ClientOnAThread&>(client).core(); }

Result<std::unique_ptr<Client>> client::make_client(const ClientOptions& options, const OpenConnector& open) {
    MR_TRY_VOID(check_timeout("connect_timeout", options.connect_timeout, false));
    MR_TRY_VOID(check_timeout("retry_timeout", options.retry_timeout, true));
    MR_TRY_VOID(check_not_forked());
    auto thread = std::make_unique<LibraryThread>("millrace-client", options.log);
    // The core's first channel starts gRPC's threads, which must inherit the mask of the client's thread.
    const auto assemble = [&]() -> Task<Result<ClientParts*>> {
        MR_CO_TRY(auto connector, co_await open(thread->runtime()));
        co_return new ClientParts{options, std::move(thread), std::move(connector)};
    };
    MR_TRY(ClientParts* const made, block_on<ClientParts*>(thread->home(), assemble));
    std::shared_ptr<ClientParts> parts{made, ClientParts::destroy};
    return std::unique_ptr<Client>{std::make_unique<ClientOnAThread>(std::move(parts))};
}

}  // namespace millrace
