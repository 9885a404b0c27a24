// SPDX-License-Identifier: Apache-2.0
//
// The tickets with which an operator's change of a group takes effect at most once, and only on the group that the
// operator saw (docs/internals/decisions/controllers.md#late-and-repeated-requests). They live in one coordinator's
// memory, so its successor refuses them all. Pure.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>

#include "segmentstore/groups/change.h"

namespace millrace::kafka::groups {

class ChangeTickets {
public:
    // A caller whose ticket is forgotten takes a new one.
    static constexpr std::size_t kKept = 256;

    enum class State : std::uint8_t {
        kValid,
        kCommitted,  // only members or offsets have changed since
        kOutdated,
        kUsed,
        kUnknown
    };

    // `ticket` is random. With `whole_scope`, a change of any group in the key's scope counts.
    void issue(std::uint64_t ticket, GroupKey key, bool whole_scope = false) {
        if (issued_.size() == kKept) issued_.pop_front();
        issued_.push_back({ticket, State::kValid, whole_scope, std::move(key)});
    }
    State state_of(std::uint64_t ticket, const GroupKey& key) const {
        const auto found = std::ranges::find(issued_, ticket, &Issued::ticket);
        return found != issued_.end() && found->key == key ? found->state : State::kUnknown;
    }
    // Also outdates the group's other tickets, because a change that needs no record must not be undone either.
    void use(std::uint64_t ticket, const GroupKey& key) {
        raise(key, State::kOutdated);
        for (Issued& one : issued_) one.state = one.ticket == ticket ? State::kUsed : one.state;
    }
    void note(const Change& change) {
        if (!change.key.is_transactional && !change.key.queue)
            raise(change.key, change.replaces || change.settings ? State::kOutdated : State::kCommitted);
    }

private:
    struct Issued {
        std::uint64_t ticket = 0;
        State state = State::kValid;
        bool whole_scope = false;
        GroupKey key;
    };

    void raise(const GroupKey& key, State to) {
        for (Issued& one : issued_) {
            if (one.state < to && one.key.scope == key.scope && (one.whole_scope || one.key.id == key.id))
                one.state = to;
        }
    }

    std::deque<Issued> issued_;  // oldest first
};

}  // namespace millrace::kafka::groups
