// SPDX-License-Identifier: Apache-2.0
//
// Aborts the transactions in this node's partitions and groups that their coordinator has lost, as with the tail of its
// log. No length of time proves such a loss, because a coordinator that is only away may have decided to commit. So an
// abort needs the word of the coordinators of all containers.
// Thread rule: the main loop. Lifetime: the arguments outlive it; close() must have completed before destruction.
#pragma once

#include <chrono>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "server/groups/group_admin.h"

namespace millrace::kafka::group_service {

class HangingTransactions {
public:
    // The coordinators are asked about the transactions that two checks in a row find open.
    static constexpr std::chrono::minutes kCheckEvery{5};

    HangingTransactions(Shared& shared, LocalGroups& local, GroupAdmin& admin)
        : shared_{shared}, local_{local}, admin_{admin} {}
    void start();
    Task<void> close();

private:
    struct OpenPart {
        std::int64_t producer = 0;
        std::int16_t epoch = 0;
        std::int64_t number = 0;
        std::string scope;
        groups::Part part;
        auto operator<=>(const OpenPart&) const = default;
    };

    Task<void> run();
    Task<std::set<OpenPart>> find_open();
    Task<void> abort_unknown(std::vector<OpenPart> suspects);

    Shared& shared_;
    LocalGroups& local_;
    GroupAdmin& admin_;
    Signal closing_;
    Gate gate_;
};

}  // namespace millrace::kafka::group_service
