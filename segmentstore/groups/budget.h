// SPDX-License-Identifier: Apache-2.0
//
// Bounds the memory of all Kafka groups in a process, and each scope's part of it. Only growth is refused: a node loads
// the groups of every container that it gets. Offsets outlast their clients, so they have an account of their
// own, and always leave room for members and transactions. Any thread.
#pragma once

#include <cstddef>
#include <map>
#include <string>

#include "common/base/mutex.h"

namespace millrace::kafka::groups {

class Budget {
public:
    // See Context.
    struct Room {
        std::size_t room = 0;
        std::size_t reserve = 0;
        std::size_t for_ids = 0;  // new transactional ids get less, so that a flood of them leaves room for groups
        std::size_t offset_room = 0;
        std::size_t offset_reserve = 0;
        std::size_t for_parked = 0;  // the parked records of queues count as offsets, but leave room for those
    };
    struct Weight {
        std::size_t all = 0;
        std::size_t lasting = 0;  // see Group::lasting_weight()
        bool operator==(const Weight&) const = default;
    };

    explicit Budget(std::size_t bytes_max) : bytes_max_{bytes_max} {}

    // How much a group of this weight may grow.
    Room room_for(const std::string& scope, Weight group) const;
    void change(const std::string& scope, Weight before, Weight after);
    std::size_t used() const;
    // Whether the scope's new groups will soon be refused their offsets.
    bool is_short(const std::string& scope) const;
    // Sets, by scope, the weight of the offsets that would give way to new ones.
    void set_unused(std::map<std::string, std::size_t> weights);
    // Empty unless the node, or one of its scopes, has used 80 % of the room for new groups or members. Unused offsets
    // do not count.
    std::string warning() const;

private:
    static Room room_within(std::size_t bytes, Weight used, Weight scope, Weight group);

    const std::size_t bytes_max_;
    mutable Mutex mutex_;
    Weight used_ MR_GUARDED_BY(mutex_);
    std::map<std::string, Weight> scopes_ MR_GUARDED_BY(mutex_);
    std::map<std::string, std::size_t> unused_ MR_GUARDED_BY(mutex_);
};

}  // namespace millrace::kafka::groups
