# SPDX-License-Identifier: Apache-2.0
#
# http_client: blocking HTTP requests. Only this room uses libcurl.
millrace_library(http_client SOURCES http_client.cc USES runtime base LIBRARIES CURL::libcurl)
