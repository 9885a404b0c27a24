// SPDX-License-Identifier: Apache-2.0
//
// A thread that polls a gRPC completion queue and runs the completed tags. We avoid gRPC's own polling threads: they
// sleep for up to 100 ms of every idle second, which delays any call that arrives then.
#pragma once

#include <grpcpp/completion_queue.h>

#include <memory>
#include <mutex>
#include <thread>

#include "common/base/unique_function.h"

namespace millrace::rpc {

class Poller {
public:
    explicit Poller(std::unique_ptr<grpc::CompletionQueue> queue);
    // Calls close() if necessary.
    ~Poller();
    Poller(const Poller&) = delete;
    Poller& operator=(const Poller&) = delete;

    // REQUIRES: the poller was constructed with a ServerCompletionQueue.
    grpc::ServerCompletionQueue* server_queue() { return static_cast<grpc::ServerCompletionQueue*>(queue_.get()); }
    grpc::CompletionQueue* queue() { return queue_.get(); }

    // A tag that runs `done` once on the poller's thread. It owns itself: hand it to the library, or drop() it.
    using Done = UniqueFunction<void(bool ok)>;
    static void* tag(Done done) { return new Done{std::move(done)}; }
    static void drop(void* tag) { delete static_cast<Done*>(tag); }

    // Runs `start`, which hands tags to gRPC. Returns false instead if the poller is closed. Any thread.
    bool begin(UniqueFunction<void()> start);

    // Rejects new operations and blocks until pending ones complete. Do not call it on the poller's thread.
    void close();

private:
    void loop();

    std::unique_ptr<grpc::CompletionQueue> queue_;
    std::mutex mutex_;
    bool closed_ = false;  // guarded by mutex_
    std::thread thread_;
};

}  // namespace millrace::rpc
