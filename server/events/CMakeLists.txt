# SPDX-License-Identifier: Apache-2.0
#
# events: appends and reads for callers that keep no state in the server, such as those of the REST API.
set(MILLRACE_OPTIMIZE size)
millrace_library(events
  SOURCES appender.cc batch.cc cursor.cc event_json.cc field_filter.cc line_scanner.cc numbered_flow.cc
    numbered_request.cc record_json.cc sessions.cc shares.cc tails.cc tickets.cc unpack.cc writing.cc
  USES auth base client frontend model runtime schema wire
  LIBRARIES ZLIB::ZLIB ${MILLRACE_ZSTD})
millrace_test(events SOURCES line_scanner_test.cc parsers_test.cc record_json_test.cc shares_test.cc
  USES base client events model runtime schema SMOKE)
