# SPDX-License-Identifier: Apache-2.0
#
# log_testing: for tests: a hostile log that several owners share.
millrace_library(log_testing SOURCES shared_log.cc USES log runtime base)
millrace_test(log_testing SOURCES shared_log_test.cc USES log_testing sim)
