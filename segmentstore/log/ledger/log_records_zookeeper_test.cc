// SPDX-License-Identifier: Apache-2.0
//
// The records of logs on Debian's ZooKeeper server, which the test starts on a loopback address. A proxy in front of
// each process breaks connections and ends sessions.
#include <gtest/gtest.h>

#include <functional>

#include "common/metadata/zookeeper/testing/connection_proxy.h"
#include "common/metadata/zookeeper/testing/real_server.h"
#include "common/metadata/zookeeper/zookeeper_metadata_store.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/runtime/asio/testing/block_on.h"
#include "segmentstore/log/ledger/log_records.h"
#include "segmentstore/log/ledger/testing/log_records_workload.h"

namespace millrace::ledger {
namespace {

struct Process {
    Process(Runtime runtime, std::vector<Endpoint> servers, std::string name)
        : proxy{runtime, std::move(servers)},
          sessions{runtime, "ZooKeeper",
                   [runtime, this](std::shared_ptr<metadata::Opening> opening)
                       -> Task<Result<std::shared_ptr<metadata::EnsembleStore>>> {
                       metadata::ZooKeeperOptions options{.address = {{proxy.local()}, "/millrace"}};
                       MR_CO_TRY(std::shared_ptr<metadata::EnsembleStore> store,
                                 co_await metadata::ZooKeeperMetadataStore::open(
                                     runtime, std::move(options), Deadline::never(), std::move(opening)));
                       co_return store;
                   }},
          records{
              make_log_records(runtime, sessions, {.cluster = "c1", .owner = std::move(name), .password = "secret"})} {}

    metadata::ConnectionProxy proxy;
    metadata::KeptSessions sessions;
    std::unique_ptr<LogRecords> records;
};

TEST(LogRecordsOnZooKeeper, SurviveBrokenConnectionsAndSessions) {
    if (!metadata::RealServers::are_installed())
        GTEST_SKIP() << "there is no ZooKeeper server here; scripts/install-tests.sh installs one";
    metadata::RealServers servers{1};
    AsioRuntime asio;
    asio.start_thread("mr-test");
    const Runtime runtime = asio.bundle();
    block_on(asio.executor(), [&]() -> Task<bool> {
        Process a{runtime, servers.endpoints(), "a"};
        Process b{runtime, servers.endpoints(), "b"};
        for (Process* process : {&a, &b}) {
            co_await process->proxy.open();
            const Result<void> started = co_await process->sessions.start();
            EXPECT_TRUE(started.ok()) << started.error().to_string();
            if (!started) co_return false;
        }
        EXPECT_TRUE((co_await a.sessions.current()->create("/cluster", "")).ok());
        Signal ended;
        int running = 0;
        for (Process* process : {&a, &b}) {
            process->proxy.trouble() = {.cut_one_in = 40, .delay_one_in = 10};
            ++running;
            spawn(runtime.executor, [&, process]() -> Task<void> {
                const OwnerReport report = co_await contend(runtime, *process->records, 60);
                EXPECT_GT(report.claims, 0);
                --running;
                ended.notify_all();
            });
        }
        const auto first = a.sessions.current();
        co_await a.proxy.end_session();
        a.proxy.cut();
        while (running > 0) co_await ended.wait();
        EXPECT_NE(a.sessions.current(), first);
        for (Process* process : {&a, &b}) {
            process->proxy.trouble() = {};
            co_await process->sessions.close();
            co_await process->proxy.close();
        }
        co_return true;
    });
}

}  // namespace
}  // namespace millrace::ledger
