# SPDX-License-Identifier: Apache-2.0
#
# config: settings with a type, bounds and a sentence, from flags, environment and a file, and the page that lists them.
millrace_library(config
  SOURCES as_meant.cc config_file.cc markdown.cc nearest.cc setting.cc settings_set.cc units.cc
  USES runtime base)
millrace_test(config
  SOURCES config_file_test.cc settings_test.cc units_test.cc
  USES config SMOKE)
