# SPDX-License-Identifier: Apache-2.0
#
# metadata_testing: for tests: metadata stores in memory, and a workload that checks any store.
millrace_library(metadata_testing
  SOURCES history.cc memory_metadata_store.cc memory_tree.cc simulated_ensemble.cc simulated_servers.cc workload.cc
  USES metadata runtime base)
