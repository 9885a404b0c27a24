# SPDX-License-Identifier: Apache-2.0
#
# load: reports on the load of segments, and the rates and heatmaps that controllers make of them.
millrace_library(load SOURCES heatmap.cc load_report.cc rates.cc USES base cluster model proto)
millrace_test(load SOURCES load_test.cc USES load)
