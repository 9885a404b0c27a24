// SPDX-License-Identifier: Apache-2.0
//
// Reserves send queue space for a reply that is still being prepared. Create it as soon as
// Connection::room_to_prepare() completes; otherwise all waiters would proceed at once.
// Thread rule: the shard's executor.
#pragma once

#include <cstddef>

#include "common/transport/connection_options.h"

namespace millrace::transport {

class SendReservation {
public:
    // `resources` may be null; otherwise it must outlive this object.
    SendReservation(ConnectionResources* resources, std::size_t bytes) : resources_{resources}, bytes_{bytes} {
        if (resources_ != nullptr) resources_->reserved_bytes += bytes_;
    }
    SendReservation(const SendReservation&) = delete;
    SendReservation& operator=(const SendReservation&) = delete;
    ~SendReservation() {
        if (resources_ != nullptr) resources_->change_unsent([this] { resources_->reserved_bytes -= bytes_; });
    }

private:
    ConnectionResources* const resources_;
    const std::size_t bytes_;
};

}  // namespace millrace::transport
