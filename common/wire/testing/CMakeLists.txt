# SPDX-License-Identifier: Apache-2.0
#
# wire_testing: for tests: recorded frames and random messages.
millrace_library(wire_testing NO_PCH SOURCES golden_frames.cc USES wire)
