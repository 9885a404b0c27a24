# SPDX-License-Identifier: Apache-2.0
#
# cmake/debian: `cpack` makes five Debian packages: the server with the command line, the client library, what compiling
# against that needs, the in-memory server, and ZooKeeper. scripts/package.sh installs the tools and builds no more than the
# packages take.

set(CPACK_COMPONENTS_ALL millrace libmillrace libmillrace_dev libmillrace_testing)
set(CPACK_DEBIAN_MILLRACE_PACKAGE_NAME millrace)
set(CPACK_DEBIAN_LIBMILLRACE_PACKAGE_NAME libmillrace-client${PROJECT_VERSION_MAJOR}.${PROJECT_VERSION_MINOR})
set(CPACK_DEBIAN_LIBMILLRACE_DEV_PACKAGE_NAME libmillrace-dev)
set(CPACK_DEBIAN_LIBMILLRACE_TESTING_PACKAGE_NAME libmillrace-testing)

# These install rules use Debian's paths whatever the configured prefix is, and only cpack runs them. client/package and
# server/in_memory/package have the rules for the libraries.
function(install_for package)
  install(${ARGN} COMPONENT ${package} EXCLUDE_FROM_ALL)
endfunction()
# prepare.cmake generates the version, the changelog and the completions when cpack runs.
set(prepared ${CMAKE_CURRENT_BINARY_DIR}/prepared)

install_for(millrace TARGETS millrace RUNTIME DESTINATION bin)
# postinst makes /etc/millrace.conf from it.
install_for(millrace FILES millrace.conf DESTINATION share/millrace)
install_for(millrace FILES millrace.service DESTINATION lib/systemd/system)
install_for(millrace FILES ${prepared}/millrace.1.gz DESTINATION share/man/man1)
install_for(millrace FILES ${prepared}/millrace.bash DESTINATION share/bash-completion/completions RENAME millrace)
install_for(millrace FILES ${prepared}/millrace.zsh DESTINATION share/zsh/vendor-completions RENAME _millrace)
install_for(millrace FILES ${prepared}/millrace.fish DESTINATION share/fish/vendor_completions.d)
foreach(package IN LISTS CPACK_COMPONENTS_ALL)
  string(TOUPPER ${package} name)
  install_for(${package} FILES copyright ${prepared}/changelog.gz DESTINATION share/doc/${CPACK_DEBIAN_${name}_PACKAGE_NAME})
endforeach()
install_for(millrace DIRECTORY ${PROJECT_SOURCE_DIR}/docs/ DESTINATION share/doc/millrace)
# The executable contains these libraries.
millrace_install_licences(share/doc/millrace/licences
  "libabsl-dev;libboost1.*[0-9]-dev;libcli11-dev;libgrpc-dev;libprotobuf-dev;libre2-dev;libyaml-dev;nlohmann-json3-dev"
  COMPONENT millrace EXCLUDE_FROM_ALL)
install_for(libmillrace_dev DIRECTORY ${PROJECT_SOURCE_DIR}/client/examples DESTINATION share/doc/libmillrace-dev)

list(APPEND CPACK_COMPONENTS_ALL zookeeper)
set(CPACK_DEBIAN_ZOOKEEPER_PACKAGE_NAME millrace-zookeeper)
install_for(zookeeper CODE "execute_process(COMMAND [[${PROJECT_SOURCE_DIR}/scripts/install-zookeeper.sh]]
  \"\$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}\" COMMAND_ERROR_IS_FATAL ANY)")
install_for(zookeeper FILES zookeeper/millrace-zookeeper.service DESTINATION lib/systemd/system)
install_for(zookeeper FILES ${prepared}/changelog.gz DESTINATION share/doc/millrace-zookeeper)

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_DIRECTORY ${PROJECT_BINARY_DIR}/packages)
set(CPACK_PROJECT_CONFIG_FILE ${CMAKE_CURRENT_SOURCE_DIR}/prepare.cmake)
set(CPACK_MILLRACE_SOURCE ${PROJECT_SOURCE_DIR})
set(CPACK_MILLRACE_PREPARED ${prepared})
set(CPACK_MILLRACE_PROGRAM ${PROJECT_BINARY_DIR}/bin/millrace)

set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_COMPRESSION_TYPE xz)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_GENERATE_SHLIBS ON)
set(CPACK_DEBIAN_PACKAGE_GENERATE_SHLIBS_POLICY ">=")
set(CPACK_DEBIAN_ENABLE_COMPONENT_DEPENDS ON)
set(CPACK_STRIP_FILES ON)
# Each package has its own summary.
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "")

set(CPACK_DEBIAN_MILLRACE_PACKAGE_SECTION database)
set(CPACK_DEBIAN_MILLRACE_PACKAGE_DEPENDS "adduser")
set(CPACK_DEBIAN_MILLRACE_PACKAGE_RECOMMENDS "librdkafka1")
set(CPACK_DEBIAN_MILLRACE_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_SOURCE_DIR}/postinst ${CMAKE_CURRENT_SOURCE_DIR}/prerm
  ${CMAKE_CURRENT_SOURCE_DIR}/postrm)
set(CPACK_COMPONENT_MILLRACE_DESCRIPTION "durable, elastic stream store
A stream is an unbounded sequence of events in parallel segments, which split
and merge while it is written. An acknowledged event is on disk, is stored
exactly once, and comes back in the order of its key. Clients of Pravega 0.13
can use it.

This package has the server, which systemd runs, and the command line.")

set(CPACK_DEBIAN_LIBMILLRACE_PACKAGE_SECTION libs)
set(CPACK_DEBIAN_LIBMILLRACE_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_SOURCE_DIR}/triggers)
set(CPACK_COMPONENT_LIBMILLRACE_DESCRIPTION "client library of the Millrace stream store
Programs use it to write and read events and to manage streams.")

set(CPACK_DEBIAN_LIBMILLRACE_DEV_PACKAGE_SECTION libdevel)
set(CPACK_COMPONENT_LIBMILLRACE_DEV_DEPENDS libmillrace)
set(CPACK_COMPONENT_LIBMILLRACE_DEV_DESCRIPTION "client library of the Millrace stream store, for development
C++20 headers, examples, and what CMake needs to find the library:
find_package(Millrace) makes Millrace::client.")

set(CPACK_DEBIAN_LIBMILLRACE_TESTING_PACKAGE_SECTION libdevel)
set(CPACK_DEBIAN_LIBMILLRACE_TESTING_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_SOURCE_DIR}/triggers)
set(CPACK_COMPONENT_LIBMILLRACE_TESTING_DEPENDS libmillrace_dev)
set(CPACK_COMPONENT_LIBMILLRACE_TESTING_DESCRIPTION "in-memory server of the Millrace stream store, for unit tests
It runs inside a test program, without ports or files:
find_package(Millrace) makes Millrace::testing.")

set(CPACK_DEBIAN_ZOOKEEPER_PACKAGE_SECTION database)
set(CPACK_DEBIAN_ZOOKEEPER_PACKAGE_ARCHITECTURE all)
set(CPACK_DEBIAN_ZOOKEEPER_PACKAGE_SHLIBDEPS OFF)
set(CPACK_DEBIAN_ZOOKEEPER_PACKAGE_DEPENDS "adduser, default-jre-headless | java17-runtime-headless")
set(CPACK_DEBIAN_ZOOKEEPER_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_SOURCE_DIR}/zookeeper/postinst
  ${CMAKE_CURRENT_SOURCE_DIR}/zookeeper/prerm ${CMAKE_CURRENT_SOURCE_DIR}/zookeeper/postrm)
set(CPACK_COMPONENT_ZOOKEEPER_DESCRIPTION "Apache ZooKeeper for a Millrace cluster
A cluster keeps its metadata in an ensemble of three such servers. This package
has a release without the faults that can lose a committed write, the settings
that Millrace needs, and a service for systemd.")

include(CPack)
