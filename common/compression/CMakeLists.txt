# SPDX-License-Identifier: Apache-2.0
#
# compression: the zstd frames inside Millrace's own formats.
millrace_library(compression NO_PCH SOURCES zstd.cc USES base LIBRARIES ${MILLRACE_ZSTD})
millrace_test(compression NO_PCH SOURCES zstd_test.cc USES compression SMOKE)
