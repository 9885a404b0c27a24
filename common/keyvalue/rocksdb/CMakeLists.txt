# SPDX-License-Identifier: Apache-2.0
#
# keyvalue/rocksdb: the stores of a real machine; the only place that includes RocksDB.
set(MILLRACE_OPTIMIZE size)
millrace_library(keyvalue_rocksdb NO_PCH
  SOURCES core.cc directory.cc engine.cc errors.cc info_log.cc log_check.cc options.cc reads.cc restore.cc
    space_guard.cc space_reserve.cc
  USES keyvalue telemetry runtime base)
target_link_libraries(millrace_keyvalue_rocksdb PRIVATE RocksDB::rocksdb-shared)
millrace_test(keyvalue_rocksdb NO_PCH
  SOURCES rocksdb_engine_test.cc testing/fault_file_system.cc
  USES keyvalue_rocksdb keyvalue_testing runtime_asio
  LIBRARIES RocksDB::rocksdb-shared COST 20)
