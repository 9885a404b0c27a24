// SPDX-License-Identifier: Apache-2.0
//
// Sends RocksDB's info log to this process's debug log. RocksDB's own log file would fail on a full disk, and RocksDB
// aborts on a second write to a failed file.
// Thread rule: any thread.
#pragma once

#include <rocksdb/env.h>

namespace millrace::keyvalue {

class InfoLog final : public rocksdb::Logger {
public:
    InfoLog() : Logger{rocksdb::InfoLogLevel::WARN_LEVEL} {}

    using rocksdb::Logger::Logv;
    void Logv(rocksdb::InfoLogLevel level, const char* format, va_list arguments) override;
    // Drops the dump of options and versions.
    void LogHeader(const char*, va_list) override {}
};

}  // namespace millrace::keyvalue
