// SPDX-License-Identifier: Apache-2.0
//
// The attribute with which a client asks for the ticket of a ChangeTable (docs/protocol/wire.md). Pure; any thread.
#pragma once

#include "common/model/store_attributes.h"

namespace millrace::wire {

// A computed attribute of a table. It has no value, which reads as a negative one, if the store takes no ChangeTable.
inline AttributeId table_ticket_attribute() { return tagged_attribute("mr-rcpt1", 0); }

}  // namespace millrace::wire
