// SPDX-License-Identifier: Apache-2.0
//
// The public event writer: a thread-safe wrapper around WriterCore.
#pragma once

#include <atomic>
#include <memory>

#include "client/writer/writer_core.h"

namespace millrace::client {

// Blocks until the stream's segments are known. Any thread but the client's own.
Result<std::unique_ptr<EventWriter>> make_event_writer(ClientCore& client, StreamName stream, WriterOptions options);

class EventDrain : public Drain {
public:
    explicit EventDrain(std::shared_ptr<WriterCore> core_in) : core{std::move(core_in)} {}

    Task<void> flush() override;
    void give_up() override;
    Task<void> stop() override { return core->stop(); }

    const std::shared_ptr<WriterCore> core;
    // The program has got the writer's failure from a call, or has asked to drop the events. Any thread.
    std::atomic<bool> is_loss_known = false;
};

// Destroying the result finishes `drain`.
std::unique_ptr<EventWriter> wrap_writer(ClientCore& client, std::shared_ptr<EventDrain> drain);

}  // namespace millrace::client
