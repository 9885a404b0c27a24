# SPDX-License-Identifier: Apache-2.0
#
# cpack runs this first. It sets the version, and writes the changelog and the completions.
cmake_policy(VERSION 3.25)

# Without it cpack would make packages that depend on nothing.
find_program(CPACK_MILLRACE_SHLIBDEPS dpkg-shlibdeps)
if(NOT CPACK_MILLRACE_SHLIBDEPS)
  message(FATAL_ERROR "dpkg-shlibdeps is missing: apt-get install dpkg-dev, or run scripts/package.sh, which does it.")
endif()

# git(VARIABLE ARGUMENT...): what git prints; empty where it fails, as outside of a clone.
function(git variable)
  execute_process(COMMAND ${CMAKE_COMMAND} -E env TZ=UTC git ${ARGN} WORKING_DIRECTORY ${CPACK_MILLRACE_SOURCE}
    OUTPUT_VARIABLE text OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
  set(${variable} "${text}" PARENT_SCOPE)
endfunction()

# The tag v1.2.3 gives version 1.2.3. Earlier commits give 1.2.3~git..., which rises with each commit and sorts below
# 1.2.3.
if(NOT CPACK_DEBIAN_PACKAGE_VERSION)
  set(version ${CPACK_PACKAGE_VERSION})
  git(tag describe --exact-match --match v${version})
  git(commit log -1 --format=%cd.%h --date=format-local:%Y%m%d%H%M%S)
  if(commit AND NOT tag)
    string(APPEND version "~git${commit}")
  endif()
  # A package for the next Debian is newer, so that an upgrade of the system takes it.
  file(STRINGS /etc/os-release release REGEX "^(ID|VERSION_ID)=")
  if("${release}" MATCHES "VERSION_ID=\"?([0-9]+)" AND "ID=debian" IN_LIST release)
    string(APPEND version "+deb${CMAKE_MATCH_1}")
  endif()
  set(CPACK_DEBIAN_PACKAGE_VERSION ${version})
endif()

# The maintainer comes from the same environment variables that all Debian tools use.
if(NOT CPACK_DEBIAN_PACKAGE_MAINTAINER)
  set(name "$ENV{DEBFULLNAME}")
  set(address "$ENV{DEBEMAIL}")
  if(NOT name OR NOT address)
    set(name "Millrace maintainers")
    set(address "root@localhost")
  endif()
  set(CPACK_DEBIAN_PACKAGE_MAINTAINER "${name} <${address}>")
endif()

# compress(FILE): FILE.gz, the same bytes each time.
function(compress file)
  execute_process(COMMAND gzip -9nf ${file} COMMAND_ERROR_IS_FATAL ANY)
endfunction()

file(MAKE_DIRECTORY ${CPACK_MILLRACE_PREPARED})
foreach(shell bash zsh fish)
  execute_process(COMMAND ${CPACK_MILLRACE_PROGRAM} completion ${shell} OUTPUT_FILE ${CPACK_MILLRACE_PREPARED}/millrace.${shell}
    COMMAND_ERROR_IS_FATAL ANY)
endforeach()
configure_file(${CMAKE_CURRENT_LIST_DIR}/millrace.1 ${CPACK_MILLRACE_PREPARED}/millrace.1 COPYONLY)
compress(${CPACK_MILLRACE_PREPARED}/millrace.1)
git(date log -1 "--format=%cd" "--date=format-local:%a, %d %b %Y %H:%M:%S +0000")
if(NOT date)
  string(TIMESTAMP date "%a, %d %b %Y %H:%M:%S +0000" UTC)
endif()
file(WRITE ${CPACK_MILLRACE_PREPARED}/changelog "millrace (${CPACK_DEBIAN_PACKAGE_VERSION}) stable; urgency=medium

  * Packages of this version; its repository has the history.

 -- ${CPACK_DEBIAN_PACKAGE_MAINTAINER}  ${date}
")
compress(${CPACK_MILLRACE_PREPARED}/changelog)
