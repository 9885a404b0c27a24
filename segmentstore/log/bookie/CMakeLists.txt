# SPDX-License-Identifier: Apache-2.0
#
# bookie: Millrace's own bookie, which stores ledgers in a journal and serves them.
millrace_library(bookie
  SOURCES bookie.cc bookie_port.cc bookie_view.cc ledger_adds.cc ledger_state.cc ledger_store.cc ledger_upkeep.cc local_connection.cc
    queries.cc
  USES ledger bookie_protocol log model telemetry runtime base)
millrace_test(bookie_conformance SOURCES bookie_conformance_test.cc USES bookie ledger_testing metadata_testing sim)
millrace_test(bookie SOURCES bookie_test.cc bookie_port_test.cc gathering_test.cc USES bookie sim SMOKE)
millrace_test(bookie_sim SOURCES bookie_sim_test.cc USES bookie sim SANITIZER none OPTIMIZED COST 20)
