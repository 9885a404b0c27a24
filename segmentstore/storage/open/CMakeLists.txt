# SPDX-License-Identifier: Apache-2.0
#
# storage_open: opens a storage of any kind by its place.
millrace_library(storage_open SOURCES open_storage.cc USES storage_s3 storage runtime base)
