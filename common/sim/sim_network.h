// SPDX-License-Identifier: Apache-2.0
//
// The fake network: byte streams between processes, addressed by host name. Bytes arrive in order, in random pieces and
// after random delays. Both ends have bounded buffers, so a slow reader eventually blocks the writer.
// Hosts: a node's name from anywhere; "127.0.0.1" and "localhost" are the node itself.
//
// Faults that correct code must survive:
// - A connection breaks at any byte. An unknown amount of data, in flight or unread, is lost.
// - A partition blocks one or both directions. Each end of a connection times out on its own, if at all, unless the
//   partition heals first. Connects hang until their deadline.
// - A connection dies silently, and accepts writes until the buffer is full.
// - One direction stalls for a while and then resumes (clogging), or has short or long delays.
// - Connects are refused or hang.
// - A peer dies, which shows as an end of stream, a reset or a period of silence.
// - A peer closes with unread bytes, which causes a reset.
// Not simulated: flipped bits, name resolution that fails.
// Thread rule: the world's thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "common/runtime/network.h"
#include "common/runtime/random.h"
#include "common/sim/message_fabric.h"
#include "common/sim/trace.h"

namespace millrace::sim {

// A *_one_in value of N means a probability of 1/N; 0 means never.
struct NetworkOptions {
    std::chrono::microseconds latency_min{10};
    std::chrono::microseconds latency_max{500};
    // A latency spike delays a piece by up to spike_max.
    std::uint32_t spike_one_in = 0;
    std::chrono::milliseconds spike_max{1000};
    // The buffer sizes for each direction of a stream.
    std::size_t send_buffer_bytes = 32 * 1024;
    std::size_t receive_buffer_bytes = 32 * 1024;
    // One gathering write in N travels as separate pieces. The others travel whole, which takes fewer steps.
    std::uint32_t scatter_one_in = 1;
    // A write breaks its connection, or makes it die silently.
    std::uint32_t break_one_in = 0;
    std::uint32_t silence_one_in = 0;
    // A connect is refused, or hangs.
    std::uint32_t refuse_one_in = 0;
    std::uint32_t hang_one_in = 0;
    // How long each end of a blocked connection waits before it breaks.
    std::chrono::milliseconds give_up_min{1};
    std::chrono::milliseconds give_up_max{3000};
};

// After kKill the kernel closes the process's connections. After kPowerCut it cannot.
enum class Death : std::uint8_t { kKill, kPowerCut };

// The Network of one process. After die() its streams and listeners are closed, and its peers notice a little later:
// through an end of stream (only after a kill), a reset, or a timeout.
class NetworkSession : public Network {
public:
    virtual void die(Death death) = 0;
};

class NetworkFabric {
public:
    struct Seams {
        Executor executor;
        Clock& clock;
        Trace& trace;
        std::uint64_t seed;
    };
    class Impl;

    explicit NetworkFabric(Seams seams);
    ~NetworkFabric();

    NetworkOptions& options();
    MessageOptions& message_options();

    // `clock` is the process's own clock, which its deadlines refer to.
    std::unique_ptr<NetworkSession> attach(std::string host, Clock& clock);
    std::unique_ptr<MessageSession> attach_messages(std::string host);

    // Breaks every connection between the two hosts (which may be the same one) now.
    void cut(const std::string& a, const std::string& b);
    // Makes every connection between the two hosts die silently.
    void silence(const std::string& a, const std::string& b);
    // Blocks all traffic between the hosts until it is healed. Messages in flight are lost.
    void partition(const std::string& a, const std::string& b);
    void partition_one_way(const std::string& from, const std::string& to);
    void heal(const std::string& a, const std::string& b);
    // Holds all traffic from `from` to `to` for `duration`, then delivers it.
    void clog(const std::string& from, const std::string& to, std::chrono::nanoseconds duration);
    // Adds `by` to the latency from `from` to `to`. Zero or heal_all() removes the delay.
    void slow(const std::string& from, const std::string& to, std::chrono::nanoseconds by);
    // A host without power neither sends nor receives nor refuses.
    void set_down(const std::string& host, bool down);
    // Ends partitions, clogs and slowness; options stay as they are.
    void heal_all();
    // Ends every outstanding call. Only World calls it.
    void shut_down();

private:
    std::shared_ptr<Impl> impl_;
};

}  // namespace millrace::sim
