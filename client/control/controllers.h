// SPDX-License-Identifier: Apache-2.0
//
// The controllers that a client knows, and calls that fail over between them.
//
// Calls go to one controller until it fails. A slow reply proves nothing, because a healthy controller waits for
// workflows and delays getURI during a failover. So the client probes a slow controller with calls that return
// immediately, and switches only to a healthier one. The first probe asks for the list of controllers, which is also
// how the client discovers the others. Thread rule: executor-confined. Lifetime: close() must have completed before
// destruction.
#pragma once

#include <chrono>
#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "client/control/change_mode.h"
#include "common/rpc/rpc.h"
#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"
#include "common/runtime/signal.h"

namespace millrace::client {

// How long a call retries, and how much longer an attempt may wait for its reply.
struct CallTimeouts {
    std::chrono::nanoseconds tries;
    std::chrono::nanoseconds reply;
    // The minimum time that an attempt may wait, as long as its controller answers probes.
    std::chrono::nanoseconds held{0};
    // The call is mutating, so its errors say whether it may have taken effect.
    bool changes = false;
};

class Controllers {
public:
    struct Answer {
        std::string body;
        Fate before;  // whether earlier, unanswered attempts may have taken effect
    };

    // `rpc` outlives this object. REQUIRES: at least one address.
    Controllers(Runtime runtime, rpc::Rpc& rpc, std::vector<Endpoint> given, std::chrono::nanoseconds connect_timeout);
    // One fixed controller, without probes and discovery.
    Controllers(Runtime runtime, std::unique_ptr<rpc::Channel> channel, Endpoint address);

    // `method` is the full path. An error's fate covers all attempts; kUnavailable names all addresses tried.
    // A call whose row asks for a ticket takes effect at most once.
    Task<Result<Answer>> call(std::string method, std::string body, CallTimeouts call_timeouts);
    // Makes a change take effect at most once. The reply to `for_ticket` is the ticket, or empty.
    struct Request {
        std::string method;
        std::string body;
    };
    Task<Result<Answer>> call_once(Request change, Request for_ticket, CallTimeouts call_timeouts);
    // Sends the same bytes until a controller answers, whatever the mode is.
    Task<Result<Answer>> repeat(std::string method, std::string body, CallTimeouts call_timeouts);

    ChangeMode& mode() const { return *mode_; }
    // REQUIRES: no call has begun.
    void share_mode(std::shared_ptr<ChangeMode> mode) { mode_ = std::move(mode); }

    // Probes the current controller in the background, because its answers may be outdated: a controller that has lost
    // ZooKeeper still answers getURI from memory.
    void doubt() { begin_check(current_); }

    // The address of the controller that sent the reply that call() last returned.
    const std::string& answered_last() const { return answered_last_; }
    // When any controller last answered a call or a probe.
    MonotonicTime heard_at() const { return heard_at_; }
    // A call that waits this long counts as slow. The time is shorter if another controller could take over.
    std::chrono::nanoseconds slow_after() const;
    bool several() const { return members_.size() > 1; }

    // Ends all calls.
    Task<void> close();

private:
    using Reply = OneShot<Result<std::string>>;
    // Ordered from worst to best.
    enum class Health : std::uint8_t { kSilent, kWithoutMetadata, kServing };
    struct Member {
        Endpoint address;
        std::unique_ptr<rpc::Channel> channel;
        bool given = false;  // configured by the application, so never dropped from the list
        bool checking = false;
        MonotonicTime next_check = MonotonicTime::min();
        MonotonicTime heard_at = MonotonicTime::min();
        MonotonicTime listed_at = MonotonicTime::min();
        std::string probe_failure;  // empty after a successful probe
        std::list<std::shared_ptr<Reply>> waiting;
    };
    using MemberPtr = std::shared_ptr<Member>;

    MemberPtr add(Endpoint address, std::unique_ptr<rpc::Channel> channel);
    // Returns the first member that is not in `tried`, starting at the current one; null if there is none.
    MemberPtr first_except(const std::vector<MemberPtr>& tried) const;
    Task<Result<Answer>> try_out(Request change, CallTimeouts call_timeouts);
    Task<Result<std::string>> attempt(MemberPtr member, std::string method, std::string body, Deadline reply_by,
                                      CallTimeouts call_timeouts);
    Task<Result<std::string>> send(MemberPtr member, std::string method, std::string body, Deadline deadline);

    void begin_check(const MemberPtr& member);
    // Redirects the member's calls to another member if that one is healthier.
    Task<void> check(MemberPtr member);
    Task<Health> probe(MemberPtr member);

    void begin_discovery();
    void learn(const std::vector<Endpoint>& listed);

    Runtime runtime_;
    rpc::Rpc* const rpc_ = nullptr;
    const std::chrono::nanoseconds slow_after_;
    std::vector<MemberPtr> members_;
    MemberPtr current_;
    std::shared_ptr<ChangeMode> mode_ = std::make_shared<ChangeMode>();
    std::string answered_last_;
    MonotonicTime heard_at_ = MonotonicTime::min();
    bool discovering_ = false;
    Signal closing_;
    Gate gate_;
};

}  // namespace millrace::client
