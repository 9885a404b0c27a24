// SPDX-License-Identifier: Apache-2.0
//
// Runs the bookie conformance suite on the Apache bookies that bookies_test.py has started. Environment variables:
//     BOOKIES_ZOOKEEPER  HOST:PORT
//     BOOKIES_CONTROL    two file descriptors, "IN,OUT": the test sends a line like "kill_and_start BOOKIE", reads "ok"
#include <gtest/gtest.h>

#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "common/metadata/testing/one_session.h"
#include "common/metadata/zookeeper/zookeeper_metadata_store.h"
#include "common/runtime/asio/asio_runtime.h"
#include "common/runtime/asio/testing/block_on.h"
#include "segmentstore/log/ledger/bookies.h"
#include "segmentstore/log/ledger/testing/bookies_conformance.h"

namespace millrace::ledger::testing {
namespace {

using namespace std::chrono_literals;

std::string from_environment(const char* name) {
    const char* const value = std::getenv(name);
    if (value == nullptr) {
        std::fprintf(stderr, "%s is not set; bookies_test.py starts this program\n", name);
        std::exit(2);
    }
    return value;
}

// All tests of this program share one session.
class Ensemble {
public:
    Ensemble() {
        runtime_.start_thread("mr-test");
        const std::string control = from_environment("BOOKIES_CONTROL");
        MR_CHECK(std::sscanf(control.c_str(), "%d,%d", &in_, &out_) == 2);
        const auto address = metadata::ZooKeeperAddress::parse(from_environment("BOOKIES_ZOOKEEPER") + "/millrace");
        MR_CHECK(address.ok());
        run([&]() -> Task<void> {
            auto opened = co_await metadata::ZooKeeperMetadataStore::open(
                runtime_.bundle(), {.address = *address}, Deadline::after(runtime_.bundle().clock, 30s));
            if (!opened) std::fprintf(stderr, "%s\n", opened.error().to_string().c_str());
            MR_CHECK(opened.ok());
            store_ = std::move(*opened);
        });
        sessions_.emplace(store_);
    }
    ~Ensemble() {
        run([this] { return store_->close(); });
    }

    void run(UniqueFunction<Task<void>()> body) {
        block_on(runtime_.executor(), [&body]() -> Task<bool> {
            co_await body();
            co_return true;
        });
    }
    void command(const std::string& line) {
        const std::string text = line + "\n";
        MR_CHECK(::write(out_, text.data(), text.size()) == static_cast<ssize_t>(text.size()));
        char answer[3];
        std::size_t come = 0;
        while (come < sizeof answer) {
            const ssize_t count = ::read(in_, answer + come, sizeof answer - come);
            MR_CHECK(count > 0);
            come += static_cast<std::size_t>(count);
        }
        MR_CHECK(std::string(answer, 3) == "ok\n");
    }
    Runtime runtime() { return runtime_.bundle(); }
    metadata::Sessions& sessions() { return *sessions_; }

private:
    AsioRuntime runtime_;
    int in_ = 0, out_ = 0;
    std::shared_ptr<metadata::ZooKeeperMetadataStore> store_;
    std::optional<metadata::OneSession> sessions_;
};

class RealBookies final : public BookiesHarness {
public:
    explicit RealBookies(Ensemble& ensemble) : ensemble_{ensemble} {}
    ~RealBookies() override {
        for (const auto& [password, bookies] : processes_) run([&] { return bookies->close(); });
        for (const BookieId& bookie : read_only_) ensemble_.command("make_writable " + bookie);
    }

    void run(UniqueFunction<Task<void>()> body) override { ensemble_.run(std::move(body)); }
    Executor executor() override { return ensemble_.runtime().executor; }
    Clock& clock() override { return ensemble_.runtime().clock; }
    Bookies& with_password(const std::string& password) override {
        auto& bookies = processes_[password];
        if (!bookies) {
            run([&]() -> Task<void> {
                bookies = make_bookies(ensemble_.runtime(), ensemble_.sessions(), password);
                for (int i = 0; i < 3000 && bookies->writable().size() < 3; ++i) co_await sleep_for(clock(), 10ms);
            });
            MR_CHECK(bookies->writable().size() == 3);
        }
        return *bookies;
    }
    // Returns an id from the range that Millrace uses.
    LedgerId new_ledger() override {
        return LedgerId{(1ll << 62) + static_cast<std::int64_t>(ensemble_.runtime().random.next() >> 3)};
    }
    void kill_and_start(const BookieId& bookie) override { ensemble_.command("kill_and_start " + bookie); }
    bool make_read_only(const BookieId& bookie) override {
        read_only_.insert(bookie);
        ensemble_.command("make_read_only " + bookie);
        return true;
    }

private:
    Ensemble& ensemble_;
    std::map<std::string, std::unique_ptr<Bookies>> processes_;
    std::set<BookieId> read_only_;
};

std::unique_ptr<BookiesHarness> on_apache() {
    static Ensemble ensemble;
    return std::make_unique<RealBookies>(ensemble);
}

INSTANTIATE_TEST_SUITE_P(Apache, BookiesConformance, ::testing::Values(BookiesFactory{"bookie", on_apache}),
                         bookies_factory_name);

}  // namespace
}  // namespace millrace::ledger::testing
