# SPDX-License-Identifier: Apache-2.0
#
# loops: spreads the connections of a port over several event loops.
millrace_library(loops SOURCES courier.cc far_stream.cc spreader.cc USES runtime telemetry base)
millrace_test(loops SOURCES loops_test.cc USES loops tls runtime_asio sim RUNS tsan)
