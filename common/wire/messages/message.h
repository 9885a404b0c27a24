// SPDX-License-Identifier: Apache-2.0
//
// Each message struct declares its layout once: walk(v, m) passes the fields of `m` to the visitor `v` in wire order.
// Visitors measure, write, read, print and generate messages. A visitor provides:
//   v(name, field)          integers, bool, ids, strings; Bytes with their length in front
//   v.token(name, string)   a string that is never printed
//   v.rest(name, Bytes)     all bytes up to the end of the frame
//   v.zeros(name, length)   as many zero bytes, up to the end of the frame
//   v.event(name, Bytes)    one event with its header of 8 bytes
//   v.list(name, vector[, most])   a count, then the elements: integers, strings, or structs with
//                           walk() and kLeastBytes, an element's minimum encoded size
//   v.table_key(key, version), v.table_value(value), v.unused_blob()
//   v.since(n)              whether the fields added in wire version n are present
// Writers write every field. Readers leave a missing field at the struct's default.
// Thread rule: messages are values.
#pragma once

#include <cstdint>

#include "common/wire/frame.h"

namespace millrace::wire {

// The server treats the id as opaque and echoes it unchanged. Several requests may share one id.
using RequestId = std::int64_t;

}  // namespace millrace::wire
