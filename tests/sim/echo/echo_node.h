// SPDX-License-Identifier: Apache-2.0
//
// A process of the replicated echo. The leader is a fixed node. At each start it:
// 1. durably promises the next epoch, and asks the followers to promise it too;
// 2. picks the log with the highest (epoch, length) from a quorum, itself included. That log holds every acknowledged
//    record, because each was durable on a quorum;
// 3. stores that log under the new epoch, and sends it whole to each follower (adopt) before any appends.
// A record commits once it is durable on a quorum under this epoch; the leader then acknowledges it. A follower serves
// only the highest epoch that it has promised.
//
// A disk error ends the process, and the test starts a new one. A full disk ends only the connection.
// Thread rule: executor-confined. Lifetime: close() must have completed before destruction.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/runtime/gate.h"
#include "tests/sim/echo/echo_log.h"
#include "tests/sim/message_network.h"

namespace millrace::sim::echo {

inline constexpr std::uint16_t kReplicaPort = 700;
inline constexpr std::uint16_t kClientPort = 701;

// A first-in, first-out lock for coroutines.
class Turnstile {
public:
    class Turn {
    public:
        explicit Turn(Turnstile& at) : at_{&at} {}
        Turn(Turn&& other) noexcept : at_{std::exchange(other.at_, nullptr)} {}
        Turn& operator=(Turn&&) = delete;
        ~Turn() {
            if (at_ == nullptr) return;
            at_->taken_ = false;
            at_->freed_.notify_one();
        }

    private:
        Turnstile* at_;
    };

    Task<Turn> enter() {
        while (taken_) co_await freed_.wait();
        taken_ = true;
        co_return Turn{*this};
    }

private:
    bool taken_ = false;
    Signal freed_;
};

class EchoNode {
public:
    struct Config {
        std::string leader;
        std::vector<std::string> followers;
        Bugs bugs;
        // Called at most once, when the process cannot continue.
        std::function<void(const Error&)> failed;
        // Called when all records up to `number` are committed.
        std::function<void(std::uint64_t number)> committed;
    };

    EchoNode(std::string name, Runtime runtime, MessageSession& messages, Config config);
    EchoNode(const EchoNode&) = delete;
    EchoNode& operator=(const EchoNode&) = delete;

    void start();
    Task<void> close();

    // For diagnosing a stuck test: state() describes the node, and nudge() wakes waiters that missed a notification.
    std::string state() const;
    void nudge() { closed_or_changed_.notify_all(); }

private:
    struct Peer {
        std::string name;
        bool answered = false;  // whether the peer has answered in this epoch
        std::uint64_t log_epoch = 0;
        Records records;           // the peer's records, kept until the log is chosen
        std::uint64_t synced = 0;  // the last record that the peer synced in this epoch
        bool counts = false;       // whether the peer's log belongs to this epoch
    };
    using StreamPtr = std::shared_ptr<ByteStream>;

    Task<void> main();
    void fail(const Error& error);
    // Returns false if the process is closing.
    Task<bool> pause(std::chrono::nanoseconds duration);
    // Closes the stream if no frame arrives in time.
    Task<Result<Frame>> read_in_time(StreamPtr stream, std::chrono::nanoseconds limit);

    // The follower's side.
    Task<void> accept_streams();
    Task<void> serve(StreamPtr stream);
    Task<Result<Frame>> answer(Frame request);

    // The leader's side.
    Task<void> lead();
    Task<void> choose_log();
    Task<void> take_writes();
    Task<void> write_own_log();
    Task<void> replicate(Peer& peer);
    Task<Result<void>> converse(Peer& peer, StreamPtr stream);
    Task<void> wait_for_entries(std::uint64_t have);
    Records entries_after(std::uint64_t last) const;
    void advance();

    const std::string name_;
    Runtime runtime_;
    MessageSession& messages_;
    const Config config_;
    Gate gate_;
    bool closing_ = false;
    bool failed_ = false;
    Signal closed_or_changed_;
    std::unique_ptr<Log> log_;
    Turnstile log_turn_;
    std::unique_ptr<Listener> listener_;
    std::unique_ptr<MessageSocket> socket_;
    std::vector<StreamPtr> streams_;  // in order of arrival

    // The leader's state.
    std::uint64_t epoch_ = 0;
    std::vector<Peer> peers_;
    bool chosen_ = false;
    Records entries_;
    std::uint64_t own_synced_ = 0;
    std::uint64_t committed_ = 0;
    std::optional<MessageAddress> client_;
};

}  // namespace millrace::sim::echo
