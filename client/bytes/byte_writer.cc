// SPDX-License-Identifier: Apache-2.0
//
// One block is in flight while the application fills the next, so blocks grow with the load.
#include <algorithm>
#include <utility>

#include "client/bytes/byte_segment.h"
#include "client/bytes/byte_streams.h"
#include "client/streams/stream_admin.h"
#include "common/telemetry/log.h"

namespace millrace::client {
namespace {

// The part of a byte writer that both threads use.
struct ByteSender final : Drain {
    static constexpr std::size_t kBlockBytes = 4 * 1024 * 1024;

    ByteSender(ClientCore& client, const StreamName& stream) : segment{client, stream} {}

    // Returns nothing when the sender must stop.
    Bytes take_block(const Result<void>& previous) {
        const MutexLock lock{mutex};
        if (!previous && !failure) failure = previous.error();
        if (previous) unstored_bytes = queued.size();
        sending = !failure && !queued.empty();
        progress.notify_all();
        settled.notify_all();
        return sending ? Bytes{std::exchange(queued, {})} : Bytes{};
    }

    Task<void> send(std::int64_t offset) {
        for (Bytes block = take_block(ok()); !block.empty();) {
            const auto stored = co_await segment.append(offset, block);
            offset += static_cast<std::int64_t>(block.size());
            block = take_block(stored);
        }
    }

    bool is_settled() {
        const MutexLock lock{mutex};
        return !sending || failure;
    }

    Task<void> flush() override {
        while (!is_settled()) co_await settled.wait();
    }

    void give_up() override {
        const MutexLock lock{mutex};
        if (unstored_bytes > 0 && !std::exchange(is_loss_known, true)) {
            MR_LOG_ERROR("a byte writer has ended with unacknowledged bytes, which may be lost",
                         {"stream", segment.stream().to_string()}, {"bytes", unstored_bytes},
                         {"cause", failure ? failure->detail() : "no acknowledgement came in time"},
                         {"advice", "call flush(), which waits longer and returns the outcome"});
        }
        refuse();
        settled.notify_all();
    }

    void refuse() MR_REQUIRES(mutex) {
        if (!failure) failure.emplace(ErrorCode::kClosed, "the writer is closed");
        progress.notify_all();
    }

    // Returns the failure to the program.
    Result<void> outcome() MR_REQUIRES(mutex) {
        if (!failure) return ok();
        is_loss_known = true;
        return *failure;
    }

    Task<void> stop() override {
        co_await segment.close();
        co_await gate.close();
    }

    ByteSegment segment;
    Gate gate;
    Signal settled;
    Mutex mutex;
    ConditionVariable progress;
    ByteBuffer queued MR_GUARDED_BY(mutex);
    bool sending MR_GUARDED_BY(mutex) = false;
    std::optional<Error> failure MR_GUARDED_BY(mutex);
    std::size_t unstored_bytes MR_GUARDED_BY(mutex) = 0;  // queued or in flight
    bool is_loss_known MR_GUARDED_BY(mutex) = false;
};

class BlockingByteWriter final : public ByteWriter, public KeptAfterFork<BlockingByteWriter> {
public:
    BlockingByteWriter(ClientCore& client, const StreamName& stream)
        : client_{client}, stream_{stream}, sender_{std::make_shared<ByteSender>(client, stream)} {
        client_.drains.add(sender_);
    }
    ~BlockingByteWriter() override { client_.drains.finish(sender_); }

    Result<void> open() {
        const auto streams = make_stream_manager(client_);
        MR_TRY(const StreamConfig config, streams->configuration(stream_));
        MR_TRY(const std::string topic, streams->topic_name(stream_));
        if (!topic.empty()) {
            return Error{
                ErrorCode::kFailedPrecondition,
                "stream " + stream_.to_string() + " is a topic, which takes only events. Use another stream for bytes"};
        }
        if (config.scaling.by != ScalingPolicy::By::kHand) {
            return Error{
                ErrorCode::kFailedPrecondition,
                "stream " + stream_.to_string() + " has a scaling policy, but a byte stream must keep its one segment"};
        }
        MR_TRY(const auto info,
               block_on<wire::StreamSegmentInfo>(client_.home, [&] { return sender_->segment.open(); }));
        if (info.is_sealed) return Error{ErrorCode::kSealed, "stream " + stream_.to_string() + " is sealed"};
        offset_ = info.write_offset;
        return ok();
    }

    Result<void> write(std::string_view bytes) override {
        MR_TRY_VOID(check_thread());
        ByteSender& sender = *sender_;
        const MutexLock lock{sender.mutex};
        while (!sender.failure && !bytes.empty()) {
            const std::string_view part = bytes.substr(0, ByteSender::kBlockBytes - sender.queued.size());
            if (part.empty()) {
                sender.progress.wait(sender.mutex);
                continue;
            }
            sender.queued.append(as_bytes(part));
            sender.unstored_bytes += part.size();
            if (!sender.sending) start_sending();
            sender.sending = true;
            offset_ += static_cast<std::int64_t>(part.size());
            bytes.remove_prefix(part.size());
        }
        client_.drains.note_write(sender);
        return sender.outcome();
    }

    Result<void> flush() override {
        MR_TRY_VOID(check_thread());
        ByteSender& sender = *sender_;
        const MutexLock lock{sender.mutex};
        while (sender.sending && !sender.failure) sender.progress.wait(sender.mutex);
        return sender.unstored_bytes > 0 ? sender.outcome() : ok();
    }

    void abandon() override {
        if (ForkWatch::is_child()) return;
        ByteSender& sender = *sender_;
        const MutexLock lock{sender.mutex};
        sender.is_loss_known = true;
        sender.refuse();
    }

    std::int64_t offset() const override { return offset_; }

    Result<void> truncate(std::int64_t offset) override {
        if (offset < 0 || offset > offset_) {
            return Error{ErrorCode::kInvalidArgument, "cannot truncate " + stream_.to_string() + " at offset " +
                                                          std::to_string(offset) + ": it ends at " +
                                                          std::to_string(offset_)};
        }
        MR_TRY(const auto info, flush_and_ask());
        if (offset <= info.start_offset) return ok();
        // Truncate through the controller, so that the stream's head moves too.
        return block_on<void>(client_.home,
                              [&] { return client_.controller.truncate(stream_, {{sender_->segment.id(), offset}}); });
    }

    Result<void> seal() override {
        MR_TRY_VOID(flush_and_ask());
        return make_stream_manager(client_)->seal(stream_);
    }

private:
    Result<void> check_thread() const {
        MR_TRY_VOID(check_not_forked());
        if (!client_.home.is_here()) return ok();
        return Error{ErrorCode::kFailedPrecondition, "a byte writer may block, so a callback must not use it"};
    }

    // Fails if the stream was deleted, which protects a new stream of the same name.
    Result<wire::StreamSegmentInfo> flush_and_ask() {
        MR_TRY_VOID(flush());
        return block_on<wire::StreamSegmentInfo>(client_.home, [&] { return sender_->segment.info(); });
    }

    void start_sending() {
        spawn(client_.runtime.executor, [sender = sender_, offset = offset_]() -> Task<void> {
            if (const auto pass = sender->gate.enter()) co_await sender->send(offset);
        });
    }

    ClientCore& client_;
    const std::shared_ptr<void> client_owner_ = client_.owner.lock();
    const StreamName stream_;
    const std::shared_ptr<ByteSender> sender_;
    std::int64_t offset_ = 0;
};

}  // namespace

Result<std::unique_ptr<ByteWriter>> make_byte_writer(ClientCore& client, const StreamName& stream) {
    auto writer = std::make_unique<BlockingByteWriter>(client, stream);
    MR_TRY_VOID(writer->open());
    return std::unique_ptr<ByteWriter>{std::move(writer)};
}

}  // namespace millrace::client
