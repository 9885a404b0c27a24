# SPDX-License-Identifier: Apache-2.0
#
# base: results and errors, strong ids, bytes, checked integers, checksums. The standard library, and Boost's
# headers for Unicode.
millrace_library(base NO_PCH
  SOURCES buffer_pool.cc bytes.cc check.cc crc32c.cc error.cc error_reasons.cc percent.cc text.cc text_file.cc)
millrace_test(base
  SOURCES base_test.cc buffer_pool_test.cc crc32c_test.cc encodings_test.cc error_reasons_test.cc fifo_test.cc
    recent_test.cc text_file_test.cc text_test.cc
  USES base SMOKE)
