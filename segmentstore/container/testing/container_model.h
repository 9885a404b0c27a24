// SPDX-License-Identifier: Apache-2.0
//
// A minimal reference model of a container: its operations in LSN order, and the state that they produce.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "segmentstore/state/operation.h"

namespace millrace::container {

// The model identifies segments, writers and attributes by number.
struct ModelOperation {
    std::uint64_t lsn = 0;
    OperationType type{};
    std::size_t name = 0;
    std::int32_t incarnation = 0;
    std::size_t writer = 0;         // the writer or the attribute
    std::int64_t event_number = 0;  // the event number, attribute value or start offset
    std::string data;
};

// The state of a segment after the operations so far.
struct ModelSegment {
    std::int32_t incarnation = 0;
    bool sealed = false;
    std::string bytes;
    std::vector<std::pair<std::int64_t, std::uint64_t>> appended;  // (end, LSN), for readers
    std::map<std::size_t, std::int64_t> writers;                   // each writer's last event number
    std::int64_t start = 0;
    std::map<std::size_t, std::int64_t> attributes;
    std::uint64_t newest = 0;  // the LSN of the segment's last operation
};

struct ContainerModel {
    std::vector<ModelOperation> operations;  // indexed by LSN; includes the container's internal operations
    std::map<std::size_t, ModelSegment> segments;
    std::map<std::size_t, std::uint64_t> deleted_at;  // LSN of a name's last deletion
    std::uint64_t must_survive = 0;                   // the highest LSN that an answer depended on

    void apply(ModelOperation operation, std::uint64_t lsn);
    // Resets the model to the operations up to `survivors`, which the container has recovered.
    void rebuild(std::uint64_t survivors);
    // LSN of the last operation on this name; 0: none.
    std::uint64_t newest(std::size_t name) const;
};

}  // namespace millrace::container
