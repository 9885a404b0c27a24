# SPDX-License-Identifier: Apache-2.0
#
# Runs with each build: cmake -DSOURCE=... -DOUTPUT=... -P MillraceCommit.cmake. Writes the current commit into a source
# if it has changed. The commit is empty without git, and outside a clone.
execute_process(COMMAND git describe --always --dirty --abbrev=12 --exclude *
  WORKING_DIRECTORY ${SOURCE} OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET RESULT_VARIABLE failed)
if(failed)
  set(commit "")
endif()
set(text "// SPDX-License-Identifier: Apache-2.0
#include \"cli/commit.h\"

namespace millrace::cli {

const char* const kCommit = \"${commit}\";

}  // namespace millrace::cli
")
set(before "")
if(EXISTS ${OUTPUT})
  file(READ ${OUTPUT} before)
endif()
if(NOT text STREQUAL before)
  file(WRITE ${OUTPUT} "${text}")
endif()
