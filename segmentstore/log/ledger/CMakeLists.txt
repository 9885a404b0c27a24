# SPDX-License-Identifier: Apache-2.0
#
# ledger_bookies: the connections to the bookies that store entries.
millrace_library(ledger_bookies
  SOURCES bookie_connection.cc bookie_errors.cc bookies.cc start_tls.cc
  USES bookie_protocol metadata telemetry runtime base)
millrace_test(ledger_bookies
  SOURCES bookies_test.cc
  USES ledger_bookies ledger_testing metadata_testing sim
  LABELS sim)

# ledger: the logs themselves, of one process: writing, takeovers, reading.
millrace_library(ledger
  SOURCES bookie_watch.cc ledger_end.cc ledger_header.cc ledger_log.cc ledger_log_roll.cc ledger_logs.cc ledger_reader.cc
    ledger_writer.cc ledger_recovery.cc copy_audit.cc
  USES bookie_protocol log model telemetry runtime base)
millrace_test(ledger SOURCES ledger_end_test.cc ledger_header_test.cc USES ledger)
millrace_test(ledger_logs
  SOURCES ledger_logs_test.cc ledger_rules_test.cc
  USES ledger ledger_bookies ledger_records ledger_testing metadata_testing sim
  LABELS sim)
millrace_test(ledgers_sim
  SOURCES ledgers_sim_test.cc testing/ledgers_workload.cc
  USES ledger ledger_bookies ledger_records ledger_testing metadata_testing sim
  LABELS sim
  RUNS release)

# ledger_records: the records of logs, and the nodes of their ledgers, in the metadata store.
millrace_library(ledger_records
  SOURCES log_record_change.cc log_record_format.cc log_records.cc
  USES bookie_protocol metadata proto model runtime base)
millrace_test(ledger_records SOURCES log_records_test.cc USES ledger_records metadata_testing sim LABELS conformance)
millrace_test(ledger_records_zookeeper
  SOURCES log_records_zookeeper_test.cc
  USES ledger_records metadata_zookeeper sim runtime_asio
  LABELS conformance)

add_subdirectory(testing)
