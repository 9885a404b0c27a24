// SPDX-License-Identifier: Apache-2.0
//
// One set-up of a writer on a connection. The session and the handler of the writer's container share it, and they may
// run on different loops.
#pragma once

#include <atomic>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>

#include "common/wire/append_assembler.h"
#include "segmentstore/store/container_directory.h"
#include "segmentstore/store/permit.h"

namespace millrace::segmentstore {

class ReplyQueue;

struct SessionWriter {
    // The session sets these before the handler sees the writer.
    std::shared_ptr<const wire::AppendWriter> set_up;
    wire::RequestId request = 0;  // the id of the set-up request
    ContainerId place;            // the segment's container, which may run on another store
    Permit permit;

    // Both sides use this flag. After an error they drop the writer's appends, until the client sets it up again.
    std::atomic<bool> failed{false};

    // Only the handler uses the rest. The session may drop the last reference on its own loop, so the handler empties
    // `container` and `handle` before it forgets the writer.
    std::optional<std::list<std::shared_ptr<SessionWriter>>::iterator> listed;  // in the handler's list of writers
    ContainerHandle container;    // empty until the set-up was handled, and once the container has closed
    ReplyQueue* queue = nullptr;  // that container's reply queue
    container::WriterHandle handle;
    std::int64_t acknowledged = kNoEventNumber;  // the last event number reported to the client
    bool missing = false;                        // the segment did not exist at set-up

    // The merged acknowledgement that ReplyQueue::collect() has yet to write.
    bool ready = false;
    std::int64_t ready_number = 0;
    std::int64_t ready_length = 0;
    wire::RequestId ready_request = 0;
};

}  // namespace millrace::segmentstore
