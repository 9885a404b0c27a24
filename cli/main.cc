// SPDX-License-Identifier: Apache-2.0
#include <string>
#include <vector>

#include "cli/command.h"
#include "server/os/files.h"

// The loader runs these functions before the constructors of shared libraries.
[[gnu::section(".preinit_array"),
  gnu::used]] static void (*const first_of_all)(int, char**, char**) = millrace::keep_standard_streams;

int main(int argc, char** argv) { return millrace::cli::run({argv + 1, argv + argc}); }
