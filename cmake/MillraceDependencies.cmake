# SPDX-License-Identifier: Apache-2.0
#
# Libraries from Debian 12 or 13 (scripts/install-build.sh installs them). Protobuf's module comes before
# gRPC's package, which would otherwise look for a package that Debian does not ship.
set(THREADS_PREFER_PTHREAD_FLAG ON)
find_package(Threads REQUIRED)
find_package(Protobuf REQUIRED)
# gRPC's package asks pkg-config for RE2 unless it is there, which takes Debian 13's half a minute.
find_library(MILLRACE_RE2 re2 REQUIRED)
if(NOT TARGET re2::re2)
  add_library(re2::re2 INTERFACE IMPORTED)
  target_compile_options(re2::re2 INTERFACE -pthread)
  target_link_libraries(re2::re2 INTERFACE ${MILLRACE_RE2})
  set(re2_FOUND ON)
endif()
find_package(gRPC CONFIG REQUIRED)
find_package(spdlog CONFIG REQUIRED)
find_package(nlohmann_json CONFIG REQUIRED)
find_package(Boost 1.81 REQUIRED)
find_package(OpenSSL 3 REQUIRED)
if(NOT MILLRACE_CLIENT_ONLY)
  find_package(RocksDB CONFIG REQUIRED)
  find_package(CLI11 CONFIG REQUIRED)
  find_package(GTest REQUIRED)
  find_package(CURL 7.87 REQUIRED)
  find_package(pugixml CONFIG REQUIRED)
  # Debian's package has neither a CMake package nor a pkg-config file.
  find_path(MILLRACE_ZOOKEEPER_INCLUDE zookeeper/zookeeper.h REQUIRED)
  find_library(MILLRACE_ZOOKEEPER zookeeper_mt REQUIRED)
  add_library(zookeeper::zookeeper_mt INTERFACE IMPORTED)
  target_include_directories(zookeeper::zookeeper_mt INTERFACE ${MILLRACE_ZOOKEEPER_INCLUDE})
  target_link_libraries(zookeeper::zookeeper_mt INTERFACE ${MILLRACE_ZOOKEEPER})
endif()
