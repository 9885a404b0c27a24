// SPDX-License-Identifier: Apache-2.0
//
// FarStream lives on the main loop and FarEnd on the far loop. They talk through the route's couriers, which keep the
// order. FarEnd therefore lives until it has handled the proxy's last message, and the proxy lives until each of its
// calls has an answer.
#include "common/loops/far_stream.h"

#include <atomic>
#include <optional>
#include <utility>

#include "common/loops/spreader.h"
#include "common/runtime/rare.h"
#include "common/runtime/signal.h"

namespace millrace::loops {
namespace {

// The result of a call, on its way to the caller. Thread rule: the main loop.
template <class T>
struct Answer {
    void set(Result<T> arrived) {
        result.emplace(std::move(arrived));
        ready.notify_one();
    }
    Result<T> take() { return *std::exchange(result, std::nullopt); }

    std::optional<Result<T>> result;
    Signal ready;
};

// Thread rule: the far loop, except for `held_bytes`.
class FarEnd {
public:
    FarEnd(Route& route, std::unique_ptr<ByteStream> stream, Answer<std::size_t>& read, Answer<void>& written)
        : route_{route}, stream_{std::move(stream)}, read_answer_{read}, write_answer_{written} {}

    // Serves reads until release(), and then destroys the stream.
    Task<void> run(UniqueFunction<void()> gone) {
        while (!released_ || writing_) {
            if (into_.empty()) {
                co_await changed_.wait();
                continue;
            }
            Result<std::size_t> count = co_await stream_->read_some(std::exchange(into_, {}));
            answer(read_answer_, std::move(count));
        }
        stream_.reset();
        route_.back.send(std::move(gone));
    }

    void read(MutableByteView into) {
        into_ = into;
        changed_.notify_one();
    }

    void write(std::span<const ByteView> pieces) {
        pieces_ = pieces;
        start_writing();
    }

    // Writes bytes that the proxy has already reported as written.
    void write_held(ByteView bytes) {
        if (!writing_ && !write_failure_ && !MR_RARE("loops.no_try_write")) {
            const std::size_t sent = stream_->try_write({&bytes, 1});
            held_bytes.fetch_sub(sent, std::memory_order_relaxed);
            bytes = bytes.subspan(sent);
        }
        if (bytes.empty()) return;
        backlog_.append(bytes);
        start_writing();
    }

    void end_writing() {
        ending_ = true;
        if (!writing_) stream_->end_writing();
    }

    void release() {
        stream_->close();
        released_ = true;
        changed_.notify_one();
    }

    ByteStream& stream() { return *stream_; }

    // Counts the bytes that try_write() accepted but has not sent. It only bounds memory, so it needs no ordering.
    std::atomic<std::size_t> held_bytes{0};

private:
    template <class T>
    void answer(Answer<T>& to, Result<T> result) {
        route_.back.send([&to, result = std::move(result)]() mutable { to.set(std::move(result)); });
    }

    void start_writing() {
        if (!std::exchange(writing_, true)) spawn(route_.far, [this] { return write_all(); });
    }

    // The backlog goes first: the caller may not use try_write() while a write() is outstanding.
    Task<void> write_all() {
        while (!backlog_.empty() || pieces_) {
            if (!backlog_.empty()) {
                const ByteBuffer taken = std::exchange(backlog_, {});
                const ByteView all = taken.view();
                co_await write_unless_failed({&all, 1});
                // After a failure, make try_write() refuse, so that the next write() reports the error.
                if (write_failure_)
                    held_bytes.store(kHeldBytesMax, std::memory_order_relaxed);
                else
                    held_bytes.fetch_sub(all.size(), std::memory_order_relaxed);
            } else {
                co_await write_unless_failed(*std::exchange(pieces_, std::nullopt));
                answer(write_answer_, write_failure_ ? Result<void>{*write_failure_} : ok());
            }
        }
        writing_ = false;
        if (ending_) stream_->end_writing();
        if (released_) changed_.notify_one();
    }

    Task<void> write_unless_failed(std::span<const ByteView> pieces) {
        if (write_failure_) co_return;
        Result<void> written = co_await stream_->write(pieces);
        if (!written) write_failure_ = std::move(written).error();
    }

    Route& route_;
    std::unique_ptr<ByteStream> stream_;
    Answer<std::size_t>& read_answer_;
    Answer<void>& write_answer_;

    MutableByteView into_;                             // of a read that has not begun
    std::optional<std::span<const ByteView>> pieces_;  // of a write that has not begun
    ByteBuffer backlog_;
    std::optional<Error> write_failure_;
    bool writing_ = false;
    bool ending_ = false;
    bool released_ = false;
    Signal changed_;
};

// Thread rule: the main loop.
class FarStream final : public Proxy {
public:
    FarStream(Route& route, std::unique_ptr<ByteStream> stream, std::string peer, UniqueFunction<void()> gone)
        : out_{route.out}, inner_{*stream}, peer_{std::move(peer)} {
        auto end = std::make_unique<FarEnd>(route, std::move(stream), read_, written_);
        end_ = end.get();
        spawn(route.far,
              [end = std::move(end), gone = std::move(gone)]() mutable { return end->run(std::move(gone)); });
    }
    ~FarStream() override {
        out_.send([end = end_] { end->release(); });
    }

    // Both calls wait for their answer even after close(), because the far loop uses the caller's memory until then.
    Task<Result<std::size_t>> read_some(MutableByteView into) override {
        MR_CHECK(!into.empty());
        if (closed_) co_return closed_here();
        out_.send([end = end_, into] { end->read(into); });
        while (!read_.result) co_await read_.ready.wait();
        Result<std::size_t> count = read_.take();
        if (closed_) co_return closed_here();
        co_return count;
    }

    Task<Result<void>> write(std::span<const ByteView> pieces) override {
        if (closed_) co_return closed_here();
        out_.send([end = end_, pieces] { end->write(pieces); });
        while (!written_.result) co_await written_.ready.wait();
        Result<void> written = written_.take();
        if (closed_) co_return closed_here();
        co_return written;
    }

    std::size_t try_write(std::span<const ByteView> pieces) override {
        std::size_t size = 0;
        for (const ByteView piece : pieces) size += piece.size();
        if (closed_ || size == 0 || end_->held_bytes.load(std::memory_order_relaxed) + size > kHeldBytesMax) return 0;
        end_->held_bytes.fetch_add(size, std::memory_order_relaxed);
        ByteBuffer copy;
        copy.reserve(size);
        for (const ByteView piece : pieces) copy.append(piece);
        out_.send([end = end_, copy = std::move(copy)] { end->write_held(copy.view()); });
        return size;
    }

    void end_writing() override {
        if (!closed_) out_.send([end = end_] { end->end_writing(); });
    }

    void close() override {
        if (!std::exchange(closed_, true)) out_.send([end = end_] { end->stream().close(); });
    }

    void allow_stall(std::chrono::nanoseconds limit) override {
        out_.send([end = end_, limit] { end->stream().allow_stall(limit); });
    }

    std::string peer() const override { return peer_; }
    const ByteStream& inner() const override { return inner_; }

private:
    Error closed_here() const { return Error{ErrorCode::kClosed, "the connection with " + peer_ + " is closed"}; }

    Courier& out_;
    const ByteStream& inner_;
    const std::string peer_;
    FarEnd* end_ = nullptr;  // its coroutine owns it
    Answer<std::size_t> read_;
    Answer<void> written_;
    bool closed_ = false;
};

}  // namespace

std::unique_ptr<Proxy> make_far_stream(Route& route, std::unique_ptr<ByteStream> stream, std::string peer,
                                       UniqueFunction<void()> gone) {
    return std::make_unique<FarStream>(route, std::move(stream), std::move(peer), std::move(gone));
}

}  // namespace millrace::loops
