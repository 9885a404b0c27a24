# SPDX-License-Identifier: Apache-2.0
#
# The compiler and its flags, for every target of the tree.

if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND CMAKE_CXX_COMPILER_VERSION VERSION_GREATER_EQUAL 22)
  set(MILLRACE_PCH_TEMPLATES -fpch-instantiate-templates)
  # Time stamps inside a precompiled header would make every build look new to ccache.
  set(MILLRACE_PCH_NO_TIMES "SHELL:-Xclang -fno-pch-timestamp")
  # Inlines only what costs little more than a call, which saves a quarter of the optimiser's time.
  set(MILLRACE_LITTLE_INLINING "SHELL:-mllvm -inline-threshold=15" "SHELL:-mllvm -inlinehint-threshold=15")
  set(warnings -Wall -Wextra -Wpedantic -Werror
    -Wthread-safety -Wnon-virtual-dtor -Woverloaded-virtual -Wimplicit-fallthrough
    -Wno-gnu-zero-variadic-macro-arguments
    # MR_TRY uses __COUNTER__, and the Abseil of Debian includes <ciso646>, which has a #warning.
    -Wno-c2y-extensions -Wno-cpp)
elseif(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_GREATER_EQUAL 16)
  # CI compiles the servers only with clang, so GCC's warnings must not stop a user's build.
  set(warnings -Wno-attributes -Wno-cpp -Wno-subobject-linkage)
  # Otherwise -fPIC forbids GCC to inline any function that another library could replace.
  set(inlining -fno-semantic-interposition)
else()
  message(FATAL_ERROR
    "Millrace needs GCC 16 or clang 22, but found ${CMAKE_CXX_COMPILER_ID} ${CMAKE_CXX_COMPILER_VERSION}. "
    "On Debian, run scripts/install-build.sh, which installs clang 22, and then cmake --preset release. "
    "A project with another compiler uses the installed client library: find_package(Millrace).")
endif()

if(PROJECT_IS_TOP_LEVEL AND NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release CACHE STRING "Release or Debug" FORCE)
endif()

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
# No source uses modules, and the scan for them would read each one twice.
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)

set(MILLRACE_SANITIZER "" CACHE STRING "address (with undefined behaviour), thread, or empty")
option(MILLRACE_POINTER_CHECKS "with the address sanitizer: also check the type and alignment of each pointer" OFF)
option(MILLRACE_UNITY "compile sources in batches: a much faster clean build" ON)
set(CMAKE_UNITY_BUILD ${MILLRACE_UNITY})
# A batch reads its headers and optimizes their templates only once. The preset "dev" compiles each source alone.
set(CMAKE_UNITY_BUILD_BATCH_SIZE 64)

if(MILLRACE_CLIENT_ONLY)
  # An enclosing project chooses its own optimisation, linker and compiler cache. Its warnings and linters do not apply
  # to our sources. The library's symbols must stay visible even if that project hides its own.
  set(strictness -w -fvisibility=default)
  set(linker "")
  set(CMAKE_CXX_CLANG_TIDY "")
else()
  set(strictness ${warnings})
  set(linker -fuse-ld=mold)
  # Of several copies of a template, the linker keeps the first. With the libraries in front, an unoptimised copy
  # never replaces an optimised one. For mold, the order means nothing else.
  set(CMAKE_CXX_LINK_EXECUTABLE
    "<CMAKE_CXX_COMPILER> <FLAGS> <CMAKE_CXX_LINK_FLAGS> <LINK_FLAGS> <LINK_LIBRARIES> <OBJECTS> -o <TARGET>")
  set(CMAKE_CXX_FLAGS_RELEASE "-O2 -g1")
  set(CMAKE_CXX_FLAGS_DEBUG "-O0 -g1")
endif()

# Everything that all our targets share. A room never adds flags of its own, so that the
# precompiled headers fit all.
add_library(millrace_flags INTERFACE)
target_compile_options(millrace_flags INTERFACE
  ${strictness}
  -fno-omit-frame-pointer
  # Rooms are linked into the executable and into the client's shared library, from one set of objects and one
  # precompiled header. In the executable the linker turns the indirections back.
  -fPIC ${inlining})
target_include_directories(millrace_flags INTERFACE ${PROJECT_SOURCE_DIR})
# Generated code is not held to our warnings.
target_include_directories(millrace_flags SYSTEM INTERFACE ${PROJECT_BINARY_DIR}/generated)
target_link_options(millrace_flags INTERFACE ${linker})

# Without optimization: instrumented code takes three times as long to optimize as to run unoptimized in these tests.
if(MILLRACE_SANITIZER STREQUAL "address")
  target_compile_options(millrace_flags INTERFACE -fsanitize=address,undefined -fno-sanitize-recover=all)
  target_link_options(millrace_flags INTERFACE -fsanitize=address,undefined)
  # These checks guard every use of a pointer and take a quarter of the compile time. The address sanitizer finds most of
  # the same mistakes, so only scripts/sanitize.sh turns them on.
  if(NOT MILLRACE_POINTER_CHECKS)
    target_compile_options(millrace_flags INTERFACE -fno-sanitize=null,alignment,object-size,vptr,function)
  endif()
elseif(MILLRACE_SANITIZER STREQUAL "thread")
  target_compile_options(millrace_flags INTERFACE -fsanitize=thread)
  target_link_options(millrace_flags INTERFACE -fsanitize=thread)
elseif(NOT MILLRACE_SANITIZER STREQUAL "")
  message(FATAL_ERROR "MILLRACE_SANITIZER is '${MILLRACE_SANITIZER}'; it can be address, thread or empty.")
endif()

target_compile_options(millrace_flags INTERFACE ${MILLRACE_PCH_NO_TIMES})
if(NOT MILLRACE_CLIENT_ONLY)
  # With jemalloc and huge pages, clang compiles a sixth faster.
  find_library(MILLRACE_JEMALLOC jemalloc REQUIRED)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CMAKE_COMMAND} -E env LD_PRELOAD=${MILLRACE_JEMALLOC} MALLOC_CONF=thp:always,dirty_decay_ms:-1)
  find_program(MILLRACE_CCACHE ccache)
  if(MILLRACE_CCACHE)
    list(APPEND CMAKE_CXX_COMPILER_LAUNCHER
      CCACHE_DEPEND=1 CCACHE_SLOPPINESS=pch_defines,time_macros,include_file_mtime,include_file_ctime ${MILLRACE_CCACHE})
  endif()
endif()
