// SPDX-License-Identifier: Apache-2.0
//
// A load of one writer and many readers at the tail of one segment.
#pragma once

#include <sys/epoll.h>
#include <unistd.h>

#include <cstring>

#include "common/wire/event.h"
#include "tests/bench/frame_call.h"
#include "tests/bench/load.h"
#include "tests/bench/tail_reader.h"

namespace millrace::bench {

// The times from sending an event to its acknowledgement, and to its arrival at each reader. Events are sent one at a
// time.
struct TailTimes {
    Latencies acknowledged;
    Latencies read;
};

// A single thread acts as the writer and all readers, using plain system calls.
class FanOut {
public:
    FanOut(std::uint16_t port, std::size_t readers, TailReader::Data data = TailReader::Data::kCopied)
        : epoll_{checked(::epoll_create1(EPOLL_CLOEXEC))}, scratch_(kScratchBytes) {
        writer_ = frame_appender(port, bench_segment(0), kMediumEvent, Framing::kBlocks);
        watch(writer_->socket(), nullptr);
        for (std::size_t i = 0; i < readers; ++i) {
            readers_.push_back(std::make_unique<TailReader>(port, bench_segment(0), data));
            watch(readers_.back()->socket(), readers_.back().get());
        }
    }
    FanOut(const FanOut&) = delete;
    FanOut& operator=(const FanOut&) = delete;
    ~FanOut() { ::close(epoll_); }

    // Returns the total bytes per second across all readers.
    double run(std::chrono::milliseconds time) {
        const auto begin = SteadyClock::now();
        const std::uint64_t before = read();
        go_on_until(begin + time);
        return static_cast<double>(read() - before) / seconds_between(begin, SteadyClock::now());
    }

    // REQUIRES: no other run came before this one.
    TailTimes one_at_a_time(std::size_t events) {
        TailTimes times;
        for (std::size_t i = 0; i < events; ++i) {
            const auto begin = SteadyClock::now();
            send(1);
            std::size_t missing = 1 + readers_.size();
            while (missing > 0) {
                take_events([&](const TailReader* reader) {
                    // An event may come in two replies.
                    if (reader != nullptr && reader->bytes() < sent_ * kFramedEvent) return;
                    (reader == nullptr ? times.acknowledged : times.read)
                        .add(seconds_between(begin, SteadyClock::now()) * 1e6);
                    --missing;
                });
            }
        }
        return times;
    }

private:
    static constexpr std::size_t kBlockBytes = 64 * 1024;
    // The writer's maximum lead over the slowest reader: small enough that all reads hit memory, large enough that no
    // reader waits.
    static constexpr std::uint64_t kAheadBytes = 4 * kMiB;
    static constexpr std::size_t kScratchBytes = 256 * 1024;
    static constexpr std::uint64_t kFramedEvent = kMediumEvent + wire::kEventHeaderBytes;

    void watch(int socket, TailReader* reader) {
        epoll_event event{};
        event.events = EPOLLIN;
        event.data.ptr = reader;
        checked(::epoll_ctl(epoll_, EPOLL_CTL_ADD, socket, &event));
    }

    std::uint64_t read() const {
        std::uint64_t bytes = 0;
        for (const auto& reader : readers_) bytes += reader->bytes();
        return bytes;
    }
    std::uint64_t slowest() const {
        const auto least = std::min_element(readers_.begin(), readers_.end(), [](const auto& one, const auto& other) {
            return one->bytes() < other->bytes();
        });
        return (*least)->bytes();
    }

    void go_on_until(SteadyClock::time_point end) {
        while (SteadyClock::now() < end) {
            const std::uint64_t limit = slowest() + kAheadBytes;
            while (sent_ * kFramedEvent + kBlockBytes <= limit) send(kBlockBytes / kFramedEvent);
            take_events([](const TailReader*) {});
        }
    }

    void send(std::uint64_t events) {
        out_.clear();
        writer_->encode(sent_, events, out_);
        sent_ += events;
        send_all(writer_->socket(), out_.view());
    }

    // Calls `on_reply` with each reader that got a complete reply, and with null for an acknowledgement.
    template <class OnReply>
    void take_events(OnReply on_reply) {
        epoll_event events[64];
        const int count = checked(::epoll_wait(epoll_, events, 64, 100));
        for (int i = 0; i < count; ++i) {
            auto* const reader = static_cast<TailReader*>(events[i].data.ptr);
            const auto progress = [&] { return reader == nullptr ? writer_->acknowledged() : reader->bytes(); };
            const std::uint64_t before = progress();
            if (reader == nullptr) {
                take_acknowledgements();
            } else {
                reader->receive(scratch_.mutable_view());
            }
            if (progress() > before) on_reply(reader);
        }
    }

    void take_acknowledgements() {
        const auto got = static_cast<std::size_t>(
            checked(::recv(writer_->socket(), in_.data() + in_end_, in_.size() - in_end_, MSG_DONTWAIT)));
        if (got == 0) {
            std::fprintf(stderr, "the server ended the writer's connection\n");
            std::exit(1);
        }
        in_end_ += got;
        const std::size_t taken = writer_->take_replies(in_.view().first(in_end_));
        std::memmove(in_.data(), in_.data() + taken, in_end_ - taken);
        in_end_ -= taken;
    }

    const int epoll_;
    ByteBuffer scratch_;
    std::unique_ptr<Appender> writer_;
    std::vector<std::unique_ptr<TailReader>> readers_;
    std::uint64_t sent_ = 0;  // the number of events sent
    ByteBuffer out_;
    ByteBuffer in_ = ByteBuffer(64 * 1024);
    std::size_t in_end_ = 0;
};

}  // namespace millrace::bench
