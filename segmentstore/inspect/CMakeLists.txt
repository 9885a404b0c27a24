# SPDX-License-Identifier: Apache-2.0
#
# inspect: inspects and verifies a data directory without changing it.
set(MILLRACE_OPTIMIZE control)
millrace_library(inspect
  SOURCES object_check.cc store_view.cc verify.cc
  USES store container kafka_groups tiering storage log telemetry runtime model base)
millrace_test(inspect SOURCES verify_test.cc USES inspect sim)
