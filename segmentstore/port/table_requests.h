// SPDX-License-Identifier: Apache-2.0
//
// Hands table requests to the tables of their container, and sends the answers.
// Thread rule: the handler's loop. Lifetime: the gate must have closed before destruction.
#pragma once

#include "common/runtime/gate.h"
#include "segmentstore/port/replies.h"
#include "segmentstore/tables/request.h"

namespace millrace::segmentstore {

class TableRequests {
public:
    // A request that waits for cold rows holds `gate` open.
    TableRequests(SessionShared& shared, Replies& replies, Gate& gate)
        : shared_{shared}, replies_{replies}, gate_{gate} {}

    void on(tables::Request request, const Permit& permit);
    void send_ticket(const wire::GetSegmentAttribute& request);

private:
    void send_answer(const ContainerHandle& container, const tables::Request& request, tables::Answer answer,
                     const Permit& permit);

    SessionShared& shared_;
    Replies& replies_;
    Gate& gate_;
};

}  // namespace millrace::segmentstore
