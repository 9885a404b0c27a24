# SPDX-License-Identifier: Apache-2.0
#
# log: one durable log per container, in the local journal or replicated on bookies.
millrace_library(log
  SOURCES journal/batch.cc journal/batch_reader.cc journal/entry_reader.cc journal/erasure.cc journal/file_pool.cc
    journal/format.cc journal/journal.cc journal/journal_file.cc journal/journal_view.cc journal/recovery.cc
    journal/rotation.cc journal/salvage.cc journal/single_log.cc
  USES runtime model telemetry base)
millrace_test(log SOURCES journal/format_test.cc journal/journal_test.cc journal/entry_reader_test.cc
  journal/sync_interval_test.cc journal/fill_pace_test.cc USES log sim SMOKE)
millrace_test(log_sim SOURCES journal/journal_sim_test.cc journal/testing/journal_workload.cc USES log sim SANITIZER none OPTIMIZED COST 20)
millrace_test(log_disk SOURCES journal/journal_disk_test.cc USES log runtime_asio)
add_subdirectory(bookie_protocol)
add_subdirectory(ledger)
add_subdirectory(bookie)
add_subdirectory(testing)
