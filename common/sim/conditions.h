// SPDX-License-Identifier: Apache-2.0
//
// The current state of the network paths between hosts, for both streams and messages. Each direction can be blocked,
// clogged until some time, or slow. A host can be powered off.
// Thread rule: the world's thread.
#pragma once

#include <map>
#include <set>
#include <string>
#include <utility>

#include "common/runtime/clock.h"
#include "common/runtime/signal.h"

namespace millrace::sim {

class Conditions {
public:
    // Blocks all traffic from `from` to `to`.
    void block(const std::string& from, const std::string& to) { blocked_.emplace(from, to); }
    void unblock(const std::string& from, const std::string& to) { blocked_.erase({from, to}); }
    void set_down(const std::string& host, bool down) {
        if (down)
            down_.insert(host);
        else
            down_.erase(host);
    }
    // Holds the traffic from `from` to `to` in the sender's buffer until `until`.
    void clog(const std::string& from, const std::string& to, MonotonicTime until) {
        MonotonicTime& end = clogged_[{from, to}];
        end = std::max(end, until);
    }
    // Adds `by` to the latency. Zero removes the delay.
    void slow(const std::string& from, const std::string& to, std::chrono::nanoseconds by) {
        if (by.count() == 0)
            slow_.erase({from, to});
        else
            slow_[{from, to}] = by;
    }
    // Clears all conditions, except that powered-off hosts stay off.
    void clear() {
        blocked_.clear();
        clogged_.clear();
        slow_.clear();
    }

    bool blocked(const std::string& from, const std::string& to) const {
        if (blocked_.empty() && down_.empty()) return false;
        return blocked_.contains({from, to}) || (from != to && (down_.contains(from) || down_.contains(to)));
    }
    // Returns a past time if the path is not clogged.
    MonotonicTime clogged_until(const std::string& from, const std::string& to) const {
        if (clogged_.empty()) return {};
        const auto found = clogged_.find({from, to});
        return found == clogged_.end() ? MonotonicTime{} : found->second;
    }
    std::chrono::nanoseconds slowness(const std::string& from, const std::string& to) const {
        if (slow_.empty()) return {};
        const auto found = slow_.find({from, to});
        return found == slow_.end() ? std::chrono::nanoseconds{0} : found->second;
    }

private:
    using Way = std::pair<std::string, std::string>;
    std::set<Way> blocked_;
    std::set<std::string> down_;
    std::map<Way, MonotonicTime> clogged_;
    std::map<Way, std::chrono::nanoseconds> slow_;
};

}  // namespace millrace::sim
