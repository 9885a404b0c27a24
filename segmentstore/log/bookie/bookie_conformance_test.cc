// SPDX-License-Identifier: Apache-2.0
//
// Millrace's bookie passes the suite that Apache's bookies pass: through the real client over the simulated network,
// and within its process.
#include <gtest/gtest.h>

#include <map>

#include "common/metadata/testing/memory_metadata_store.h"
#include "common/metadata/testing/one_session.h"
#include "common/sim/world.h"
#include "segmentstore/log/bookie/bookie.h"
#include "segmentstore/log/bookie_protocol/service_info.h"
#include "segmentstore/log/ledger/bookies.h"
#include "segmentstore/log/ledger/testing/bookies_conformance.h"

namespace millrace::ledger::testing {
namespace {

using namespace std::chrono_literals;

constexpr const char* kOwnId = "mr-1";
constexpr const char* kOwnPassword = "secret";

// Hands out in-process connections to whichever bookie is running.
class InProcess final : public Bookies {
public:
    explicit InProcess(const std::unique_ptr<bookie::Bookie>& bookie) : bookie_{bookie} {}

    std::vector<BookieId> writable() const override { return {kOwnId}; }
    Task<Result<std::shared_ptr<BookieConnection>>> connect(BookieId id, Deadline) override {
        if (id != kOwnId) co_return Error{ErrorCode::kUnavailable, "no bookie " + id};
        if (!connection_ || !connection_->is_open()) connection_ = bookie_->connect();
        co_return connection_;
    }
    Task<void> close() override { co_return; }

private:
    const std::unique_ptr<bookie::Bookie>& bookie_;
    std::shared_ptr<BookieConnection> connection_;
};

class OwnHarness final : public BookiesHarness {
public:
    explicit OwnHarness(bool in_process) : in_process_{in_process} {
        start();
        create("/bookkeeper", "");
        create("/bookkeeper/available", "");
        create("/bookkeeper/available/readonly", "");
        create(std::string{"/bookkeeper/available/"} + kOwnId, bookkeeper::encode_service_info({node_.name(), 3181}));
    }
    ~OwnHarness() override {
        for (const auto& [password, bookies] : processes_) run([&] { return bookies->close(); });
        run([&] { return bookie_->close(); });
    }

    void run(UniqueFunction<Task<void>()> body) override { world_.run(std::move(body)); }
    Executor executor() override { return world_.executor(); }
    Clock& clock() override { return world_.clock(); }
    // A process with another password is another process, so it always uses the port.
    Bookies& with_password(const std::string& password) override {
        auto& bookies = processes_[password];
        if (bookies) return *bookies;
        if (in_process_ && password == kOwnPassword) {
            bookies = std::make_unique<InProcess>(bookie_);
        } else {
            bookies = make_bookies(client_.runtime(), sessions_, password);
        }
        MR_CHECK(world_.run_until([&] { return !bookies->writable().empty(); }, 10s));
        return *bookies;
    }
    LedgerId new_ledger() override { return LedgerId{++last_ledger_}; }
    void kill_and_start(const BookieId&) override {
        node_.crash();
        run([&] { return bookie_->close(); });
        start();
        world_.run_for(5s);
    }
    bool make_read_only(const BookieId&) override {
        bookie_->set_read_only(true);
        return true;
    }
    bool is_strict() const override { return true; }

private:
    void start() {
        const bookie::BookieOptions options{.directory = "/data/journal", .id = kOwnId, .password = kOwnPassword};
        bookie_ = world_.run([&] { return bookie::Bookie::open(node_.runtime(), options); }).value();
        MR_CHECK(world_.run([&] { return bookie_->listen({"0.0.0.0", 3181}); }).ok());
    }
    void create(std::string path, std::string value) {
        MR_CHECK(world_.run([&] { return store_->create(path, value); }).ok());
    }

    const bool in_process_;
    sim::World world_{1};
    sim::Node& node_ = world_.add_node("bookie");
    sim::Node& client_ = world_.add_node("client");
    std::shared_ptr<metadata::MemoryMetadataStore> store_ =
        std::make_shared<metadata::MemoryMetadataStore>(world_.clock());
    metadata::OneSession sessions_{store_};
    std::unique_ptr<bookie::Bookie> bookie_;
    std::map<std::string, std::unique_ptr<Bookies>> processes_;
    std::int64_t last_ledger_ = 0;
};

INSTANTIATE_TEST_SUITE_P(Own, BookiesConformance,
                         ::testing::Values(BookiesFactory{"port", [] { return std::make_unique<OwnHarness>(false); }},
                                           BookiesFactory{"process",
                                                          [] { return std::make_unique<OwnHarness>(true); }}),
                         bookies_factory_name);

}  // namespace
}  // namespace millrace::ledger::testing
