# SPDX-License-Identifier: Apache-2.0
#
# metadata: the interface to a tree of small versioned values, and its rules.
millrace_library(metadata
  SOURCES ensemble_session.cc metadata_store.cc sessions.cc settled_store.cc tree_rules.cc watch_table.cc write_slots.cc
  USES telemetry base runtime)
add_subdirectory(testing)
add_subdirectory(embedded)
add_subdirectory(zookeeper)
millrace_test(metadata SOURCES metadata_test.cc sessions_test.cc USES metadata_testing metadata sim)
