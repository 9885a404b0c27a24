// SPDX-License-Identifier: Apache-2.0
//
// Asks the segment store for a stream's tail: a cut, and the number of bytes written before it.
// Thread rule: one executor. Lifetime: store, segments and clock outlive the calls.
#pragma once

#include <cstdint>
#include <optional>

#include "controller/segments/segments.h"
#include "controller/store/cuts.h"
#include "proto/records/controller.pb.h"

namespace millrace::controller::retention {

struct Tail {
    records::StreamCutRecord cut;    // the end of each segment in the current epoch
    std::int64_t bytes = 0;          // the stream's size, counted on from `since`, or from 0 without it
    bool lies_before_since = false;  // a segment is shorter than in `since`: the store has lost data
};

// `since` is an earlier tail; the call examines only the part of the stream after it.
// Errors: kNotFound (the stream's segments are missing); those of Segments::length().
Task<Result<Tail>> find_tail(store::StreamStore& store, segments::Segments& segments, Clock& clock, StreamName name,
                             store::SharedStream stream, std::optional<records::RetentionCutRecord> since);

}  // namespace millrace::controller::retention
