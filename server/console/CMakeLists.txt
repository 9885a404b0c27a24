# SPDX-License-Identifier: Apache-2.0
#
# console: the web console. esbuild bundles app/ into the build directory, and the executable embeds the result.
# docs/internals/decisions/rest.md#the-web-console has the reasons.
option(MILLRACE_CONSOLE "build the web console, if esbuild is installed" ON)
find_program(esbuild esbuild NO_CACHE)

set(made ${CMAKE_CURRENT_BINARY_DIR}/made)
set(header ${CMAKE_CURRENT_BINARY_DIR}/include/server/console/embedded_files.h)
set(files "")
if(NOT MILLRACE_CONSOLE)
  message(STATUS "The web console is left out, because MILLRACE_CONSOLE is off.")
elseif(NOT esbuild)
  message(STATUS "The web console is left out, because esbuild is not installed. scripts/install-build.sh installs it.")
else()
  # A new file changes the folder's time, which makes CMake list the files again.
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS app)
  file(GLOB sources app/*.ts app/*.css)
  add_custom_command(OUTPUT ${made}/console.js ${made}/console.css
    COMMAND ${esbuild} app/console.ts app/console.css --bundle --minify --target=es2022 --log-level=warning --outdir=${made}
    DEPENDS ${sources} tsconfig.json WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR} VERBATIM)
  set(files ${made}/console.js ${made}/console.css ${CMAKE_CURRENT_SOURCE_DIR}/app/index.html ${CMAKE_CURRENT_SOURCE_DIR}/app/icon.svg)
endif()
add_custom_command(OUTPUT ${header}
  COMMAND ${CMAKE_COMMAND} "-DFILES=${files}" -DOUTPUT=${header} -P ${CMAKE_CURRENT_SOURCE_DIR}/embed.cmake
  DEPENDS ${files} embed.cmake VERBATIM)

millrace_library(console SOURCES pages.cc USES http telemetry)
target_sources(millrace_console PRIVATE ${header})
target_include_directories(millrace_console PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/include)
