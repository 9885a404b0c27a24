// SPDX-License-Identifier: Apache-2.0
//
// The watches of one session, by path. Thread rule: the session's executor.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "common/metadata/metadata_store.h"

namespace millrace::metadata {

class WatchTable {
public:
    enum class Kind : std::uint8_t { kNode, kChildren };

    void add(Kind kind, const std::string& path, Watcher watcher);
    // Removes and returns the watchers that the event fires. The caller must call them.
    std::vector<Watcher> take(EventKind kind, const std::string& path);
    // Removes and calls the watchers that the event fires. Any watches that they set do not receive this event.
    void tell(EventKind kind, const std::string& path);
    // Notifies all watchers that the session is lost.
    void lose_all();

    // The watched paths, sorted.
    std::vector<std::string> paths(Kind kind) const;
    // The number of watched paths, and their total length.
    std::size_t size() const { return node_.size() + children_.size(); }
    std::size_t bytes() const { return bytes_; }

private:
    using Watchers = std::map<std::string, std::vector<Watcher>>;
    void take(Watchers& watchers, const std::string& path, std::vector<Watcher>& into);

    Watchers node_;
    Watchers children_;
    std::size_t bytes_ = 0;
};

}  // namespace millrace::metadata
