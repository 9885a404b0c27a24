# SPDX-License-Identifier: Apache-2.0
#
# keyvalue/testing: the engine of simulations, which loses at a crash what a real one may lose, and what every engine must do.
millrace_library(keyvalue_testing SOURCES fake_engine.cc fake_files.cc history.cc USES keyvalue runtime base)
millrace_test(keyvalue SOURCES fake_engine_test.cc write_queue_test.cc USES keyvalue_testing keyvalue sim)
