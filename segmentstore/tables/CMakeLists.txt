# SPDX-License-Identifier: Apache-2.0
#
# tables: the table segments of a container, on its internal segments and a local key-value store.
millrace_library(tables
  SOURCES call.cc call_reads.cc changelog.cc formats.cc receipts.cc state.cc state_checkpoints.cc state_recovery.cc
    tables.cc
  USES container state log keyvalue wire telemetry model runtime base)
millrace_test(table_segments SOURCES formats_test.cc tables_sim_test.cc
  USES tables keyvalue_testing log_testing storage_testing sim)
