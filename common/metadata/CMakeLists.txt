# SPDX-License-Identifier: Apache-2.0
#
# metadata: the interface to a tree of small versioned values, its rules, and fakes for tests.
millrace_library(metadata
  SOURCES ensemble_session.cc metadata_store.cc sessions.cc settled_store.cc tree_rules.cc watch_table.cc write_slots.cc
  USES telemetry base runtime)
millrace_library(metadata_testing
  SOURCES
    testing/history.cc testing/memory_metadata_store.cc testing/memory_tree.cc testing/simulated_ensemble.cc
    testing/simulated_servers.cc testing/workload.cc
  USES metadata runtime base)
add_subdirectory(embedded)
add_subdirectory(zookeeper)
millrace_test(metadata SOURCES metadata_test.cc sessions_test.cc USES metadata_testing metadata sim LABELS conformance)
