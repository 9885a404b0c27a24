// SPDX-License-Identifier: Apache-2.0
//
// Keeps retention from starting after a recovery, which may have restored limits that users had raised since. The hold
// is a node of the metadata. Only a recovery creates it, before any controller runs, and an operator removes it.
// The same command ends the hold of a failover, which concerns only the streams that it has finished.
// Thread rule: one executor. Lifetime: all calls have ended before destruction.
#pragma once

#include <string_view>

#include "common/metadata/settled_store.h"
#include "common/runtime/signal.h"

namespace millrace::controller::retention {

class Hold {
public:
    static constexpr std::string_view kPath = "/controller/hold";
    static constexpr const char* kReason =
        "it deletes nothing, because a recovery may have restored old limits. Check the limits of streams and topics, "
        "and run 'millrace cluster resume-retention'";
    static constexpr const char* kFailoverReason =
        "it spares the streams and topics of a failover. Create their subscribers, check their limits, and run "
        "'millrace cluster resume-retention'";

    Hold(metadata::MetadataStore& store, Clock& clock) : store_{store, clock}, clock_{clock} {}

    // Learns whether the node exists.
    Task<Result<void>> read();
    bool is_held() const { return is_held_; }
    // Returns true once any controller has released the hold, and false after stop().
    Task<bool> wait();
    // Succeeds without a hold too. A failover that is newer than the ticket keeps its hold.
    Task<Result<void>> release(std::uint64_t ticket);
    void stop();

private:
    metadata::SettledStore store_;
    Clock& clock_;
    bool is_held_ = true;
    bool stopped_ = false;
    Signal changed_;
};

}  // namespace millrace::controller::retention
