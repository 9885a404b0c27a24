# SPDX-License-Identifier: Apache-2.0
#
# loops: what a server needs to spread its work over several event loops.
millrace_library(loops SOURCES courier.cc placement.cc USES runtime telemetry base)
millrace_test(loops SOURCES loops_test.cc USES loops tls runtime_asio RUNS tsan)
