# SPDX-License-Identifier: Apache-2.0
#
# ledger: logs replicated on bookies: the connections to them, writing, takeovers, reading, and the records of logs in the
# metadata store.
millrace_library(ledger
  SOURCES bookie_connection.cc bookie_errors.cc bookie_watch.cc bookies.cc copy_audit.cc gap_finder.cc
    ledger_appender.cc ledger_end.cc ledger_header.cc ledger_log.cc ledger_log_roll.cc ledger_logs.cc ledger_reader.cc
    ledger_recovery.cc ledger_writer.cc log_record_change.cc log_record_format.cc log_records.cc loop_bookies.cc
    spread.cc start_tls.cc
  USES base bookie_protocol log metadata model proto runtime telemetry)
millrace_test(ledger
  SOURCES bookies_test.cc ledger_end_test.cc ledger_header_test.cc ledger_logs_test.cc ledger_rules_test.cc
    loop_bookies_test.cc spread_test.cc
  USES ledger ledger_testing metadata_testing sim)
millrace_test(ledgers_sim
  SOURCES ledgers_sim_test.cc testing/ledgers_workload.cc
  USES ledger ledger_testing metadata_testing sim
  SANITIZER none OPTIMIZED COST 30)
millrace_test(ledger_records SOURCES log_records_test.cc USES ledger metadata_testing sim)
millrace_test(ledger_records_zookeeper
  SOURCES log_records_zookeeper_test.cc
  USES ledger metadata_zookeeper sim runtime_asio)

add_subdirectory(testing)
