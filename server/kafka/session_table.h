// SPDX-License-Identifier: Apache-2.0
//
// The fetch sessions or the share sessions of a node. A client may continue a session on any of its connections, and
// those lie on different event loops. Thread rule: any loop.
#pragma once

#include <map>
#include <memory>
#include <utility>

#include "common/base/mutex.h"

namespace millrace::kafka::port {

// REQUIRES: `Kept` has a constant member `key`, which names the scope and the user too.
template <class Kept>
class SessionTable {
public:
    using Key = typename Kept::Key;
    using Handle = std::shared_ptr<Kept>;

    // Null if there is none.
    Handle find(const Key& key) const {
        const MutexLock lock{mutex_};
        const auto found = sessions_.find(key);
        return found == sessions_.end() ? nullptr : found->second;
    }
    // Returns the session that had this key, or null.
    Handle put(const Handle& session) {
        const MutexLock lock{mutex_};
        return std::exchange(sessions_[session->key], session);
    }
    // Leaves a successor with the same key alone. The session may be null.
    void remove(const Handle& session) {
        if (!session) return;
        const MutexLock lock{mutex_};
        if (const auto found = sessions_.find(session->key); found != sessions_.end() && found->second == session)
            sessions_.erase(found);
    }

private:
    mutable Mutex mutex_;
    std::map<Key, Handle> sessions_ MR_GUARDED_BY(mutex_);
};

}  // namespace millrace::kafka::port
