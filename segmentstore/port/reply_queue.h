// SPDX-License-Identifier: Apache-2.0
//
// Queues a connection's replies that wait for one container's log. Replies leave in order as their dependencies settle.
// Acknowledgements for one writer that become ready together merge into one.
// Thread rule: the shard's executor.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/fifo.h"
#include "common/wire/append_assembler.h"
#include "common/wire/messages.h"
#include "segmentstore/port/session_writer.h"
#include "segmentstore/store/container_directory.h"

namespace millrace::segmentstore {

class ReplyQueue {
public:
    explicit ReplyQueue(ContainerHandle container) : container_{std::move(container)} {}

    // Whether the connection stays open after collect().
    enum class Then : std::uint8_t { kGoOn, kClose };

    // Queues an acknowledgement. `alone` prevents merging, for a client that waits for this request id.
    void add_ack(container::Dependency depends_on, std::shared_ptr<SessionWriter> writer, std::int64_t event_number,
                 std::int64_t length_after, wire::RequestId request, bool alone = false);
    // Queues any other reply. Set `writer` for a writer's error: the error follows the writer's acknowledgements, and
    // is dropped with them if the writer was set up elsewhere. If the reply never becomes ready, give_up() returns
    // `segment` and `request` and fails `set_up`, the writer that this reply sets up.
    void add_reply(container::Dependency depends_on, ByteBuffer frame, std::shared_ptr<SessionWriter> writer,
                   bool close_after, std::string segment, wire::RequestId request,
                   std::shared_ptr<SessionWriter> set_up = nullptr);

    // Appends the frames of everything that is settled; kClose: the connection ends after them.
    Then collect(ByteBuffer& out);

    struct GivenUp {
        std::shared_ptr<SessionWriter> writer;  // null if the request did not come from a writer
        std::string segment;                    // used if `writer` is null
        wire::RequestId request = 0;
        bool set_up = false;  // the dropped reply answered the writer's set-up
    };
    // Drops all queued replies, marks their writers as failed, and returns the requests that still need an answer. A
    // writer's acknowledgements need at most one answer together.
    std::vector<GivenUp> give_up();

    bool empty() const { return items_.empty(); }
    std::size_t size() const { return items_.size(); }
    // The size of all queued replies, and of the newest one. REQUIRES for newest_bytes(): not empty.
    std::size_t bytes() const { return bytes_; }
    std::size_t newest_bytes() const { return items_.back().bytes(); }
    // Empty once the container has closed.
    const ContainerHandle& container() const { return container_; }
    // REQUIRES: empty(), !listening.
    void set_container(ContainerHandle container) { container_ = std::move(container); }

    // Whether the session is subscribed to the container's commits.
    bool listening = false;

private:
    // A reply other than an acknowledgement.
    struct Frame {
        ByteBuffer bytes;
        std::string segment;
        std::shared_ptr<SessionWriter> set_up;
        bool close_after = false;
    };
    struct Item {
        container::Dependency depends_on;
        std::shared_ptr<SessionWriter> writer;
        std::unique_ptr<Frame> frame;  // null for an acknowledgement
        std::int64_t event_number = 0;
        std::int64_t length_after = 0;
        wire::RequestId request = 0;
        bool alone = false;

        std::size_t bytes() const {
            return sizeof(Item) + (frame ? sizeof(Frame) + frame->bytes.size() + frame->segment.size() : 0);
        }
    };

    void add(Item item);
    void write_ready(ByteBuffer& out);
    bool owned(const SessionWriter& writer) const;

    ContainerHandle container_;
    Fifo<Item> items_;
    std::size_t bytes_ = 0;
    std::vector<std::shared_ptr<SessionWriter>> ready_;
};

}  // namespace millrace::segmentstore
