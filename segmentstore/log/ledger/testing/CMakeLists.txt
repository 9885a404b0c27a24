# SPDX-License-Identifier: Apache-2.0
#
# ledger_testing: for tests: bookies in memory that fail as badly as real ones, and connections to them.
millrace_library(ledger_testing
  SOURCES fake_bookie.cc fake_bookie_server.cc fake_bookies.cc
  USES ledger bookie_protocol runtime base)
millrace_test(ledger_testing SOURCES fake_bookies_test.cc USES ledger_testing sim)
