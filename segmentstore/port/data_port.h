// SPDX-License-Identifier: Apache-2.0
//
// Pravega's data port.
#pragma once

#include "segmentstore/store/session_factory.h"

namespace millrace::segmentstore {

// The Port to pass to SegmentStore::start().
std::vector<std::unique_ptr<SessionFactory>> data_port(std::deque<Shard>& shards);

}  // namespace millrace::segmentstore
