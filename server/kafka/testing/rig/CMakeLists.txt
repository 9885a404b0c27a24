# SPDX-License-Identifier: Apache-2.0
#
# kafka_port_testing: a simulated server with a store, a controller and the Kafka port.
millrace_library(kafka_port_testing SOURCES port_fixture.cc
  USES access broker controller frontend kafka_testing keyvalue_testing metadata_testing port sim sim_rpc
  LIBRARIES GTest::gmock GTest::gtest
  UNOPTIMIZED .)
