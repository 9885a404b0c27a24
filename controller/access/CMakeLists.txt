# SPDX-License-Identifier: Apache-2.0
#
# access: checks who makes each call to the controller and whether they may, and signs their delegation tokens.
millrace_library(access
  SOURCES audited.cc caller.cc guard.cc limit_calls.cc lookups.cc schema_calls.cc subject.cc
  USES auth base cluster controller load model proto registry rpc runtime schema telemetry)
millrace_test(access SOURCES bookmark_calls_test.cc dry_run_test.cc guard_test.cc topic_calls_test.cc
  USES access controller_testing controller auth cluster metadata_testing sim)
