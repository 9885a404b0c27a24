# SPDX-License-Identifier: Apache-2.0
#
# The examples of docs/formats are decoded by the code, so that page and code cannot part.
millrace_test(formats SOURCES page_examples_test.cc USES store container bookie log base SMOKE)
target_compile_definitions(millrace_formats_test PRIVATE MILLRACE_SOURCE_DIR="${CMAKE_SOURCE_DIR}")
