// SPDX-License-Identifier: Apache-2.0
//
// The memory for one large map of keys, which the cleaners of all event loops use in turn.
// Thread rule: any thread. Lifetime: outlives its places.
#pragma once

#include <cstddef>
#include <mutex>
#include <vector>

namespace millrace::topics {

class LargeMap {
public:
    explicit LargeMap(std::size_t bytes) : bytes_{bytes} {}
    std::size_t bytes() const { return bytes_; }

    // A place in the queue. The first one may use the memory.
    class Place {
    public:
        explicit Place(LargeMap& map) : map_{map} {
            const std::lock_guard lock{map_.mutex_};
            map_.queue_.push_back(this);
        }
        Place(const Place&) = delete;
        Place& operator=(const Place&) = delete;
        ~Place() {
            const std::lock_guard lock{map_.mutex_};
            std::erase(map_.queue_, this);
        }
        bool is_first() const {
            const std::lock_guard lock{map_.mutex_};
            return map_.queue_.front() == this;
        }

    private:
        LargeMap& map_;
    };

private:
    const std::size_t bytes_;
    std::mutex mutex_;
    std::vector<const Place*> queue_;
};

}  // namespace millrace::topics
