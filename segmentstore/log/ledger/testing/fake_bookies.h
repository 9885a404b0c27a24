// SPDX-License-Identifier: Apache-2.0
//
// A process' connections to fake bookies, without frames or a network. Several processes can have the same bookies.
//
//     std::vector<std::shared_ptr<FakeBookie>> all = {std::make_shared<FakeBookie>("b1", clock, 1), ...};
//     FakeBookies bookies{runtime, all};
//     all[0]->restart();                  // connections break a little later
//     bookies.set_reachable("b2", false);  // for this process only
//
// Thread rule: one executor.
#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "common/runtime/gate.h"
#include "common/runtime/random.h"
#include "common/runtime/runtime.h"
#include "segmentstore/log/ledger/bookie_client.h"
#include "segmentstore/log/ledger/testing/fake_bookie.h"

namespace millrace::ledger::testing {

class FakeBookies final : public Bookies {
public:
    // A connection ends when a request gets no answer for this long.
    static constexpr std::chrono::seconds kAnswerLimit{5};

    FakeBookies(Runtime runtime, std::vector<std::shared_ptr<FakeBookie>> bookies, std::string password = "");
    ~FakeBookies() override;

    std::vector<BookieId> writable() const override;
    Task<Result<std::shared_ptr<BookieConnection>>> connect(BookieId bookie, Deadline deadline) override;
    Task<void> close() override;

    // Requests take up to `longest` each way, and stay in order.
    void set_latency(std::chrono::nanoseconds longest);
    // While `reachable` is false, the bookie's traffic is silently blocked.
    void set_reachable(const BookieId& bookie, bool reachable);
    // Breaks the connection, with whatever is under way.
    void cut(const BookieId& bookie);

private:
    class Connection;
    struct Shared;

    const std::vector<std::shared_ptr<FakeBookie>> bookies_;
    const std::shared_ptr<Shared> shared_;
    std::map<BookieId, std::shared_ptr<Connection>> connections_;
};

}  // namespace millrace::ledger::testing
