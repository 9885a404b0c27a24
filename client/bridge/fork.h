// SPDX-License-Identifier: Apache-2.0
//
// A forked child has the clients' memory and descriptors, but not their threads. A call there would wait for ever, and
// closing a connection would take it out of the epoll set that the child shares with its parent. So in a child, calls
// fail and objects are never destroyed.
// Thread rule: any thread.
#pragma once

#include <atomic>
#include <new>

#include "common/base/result.h"

namespace millrace::client {

// Exists while a client has threads.
class ForkWatch {
public:
    ForkWatch();
    ForkWatch(const ForkWatch&) = delete;
    ForkWatch& operator=(const ForkWatch&) = delete;
    ~ForkWatch() { --watches_; }

    // Whether this process was forked while a watch existed.
    static bool is_child() { return is_child_.load(std::memory_order_relaxed); }

private:
    static inline std::atomic<int> watches_ = 0;
    static inline std::atomic<bool> is_child_ = false;
};

Error forked_error();
inline Result<void> check_not_forked() { return ForkWatch::is_child() ? forked_error() : ok(); }

// A base of each class that programs own. In a forked child, `delete` does nothing.
template <class Derived>
struct KeptAfterFork {
    static void* operator new(std::size_t bytes) { return ::operator new(bytes); }
    static void operator delete(void* memory) { ::operator delete(memory); }
    static void operator delete(KeptAfterFork* base, std::destroying_delete_t) {
        if (ForkWatch::is_child()) return;
        auto* const object = static_cast<Derived*>(base);
        object->~Derived();
        ::operator delete(object);
    }
};

}  // namespace millrace::client
