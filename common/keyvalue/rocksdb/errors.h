// SPDX-License-Identifier: Apache-2.0
//
// The only place that maps RocksDB statuses to errors.
#pragma once

#include <rocksdb/status.h>

#include <string_view>

#include "common/base/error.h"

namespace millrace::keyvalue {

// REQUIRES: !status.ok(). The detail is "<what>: " plus RocksDB's message, which names the file if there is one.
Error to_error(const rocksdb::Status& status, std::string_view what);

// Whether RocksDB rejected a write, without applying it, because of a write stall.
bool must_wait(const rocksdb::Status& status);

}  // namespace millrace::keyvalue
