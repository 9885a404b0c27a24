# SPDX-License-Identifier: Apache-2.0
#
# controller_testing: a simulated controller that can crash at any step, and an audit of its metadata.
millrace_library(controller_testing SOURCES audit.cc cluster.cc
  USES controller metadata_testing sim
  LIBRARIES GTest::gmock GTest::gtest
  UNOPTIMIZED .)
