// SPDX-License-Identifier: Apache-2.0
//
// The input of `millrace write --atomic -- PROGRAM`. Thread rule: one thread, which outlives the program.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "server/os/child.h"

namespace millrace::cli {

class ProgramOutput {
public:
    // `words` begin with the program's name. Errors: kInvalidArgument.
    static Result<std::unique_ptr<ProgramOutput>> find(std::vector<std::string> words);
    ProgramOutput(std::string path, std::vector<std::string> words)
        : path_{std::move(path)}, words_{std::move(words)} {}

    // An EventInput::Source. The first call starts the program. The output ends only after status 0; any other status
    // is an error, so the last line of a program that has died never becomes an event.
    Result<std::size_t> read(char* into, std::size_t size);
    // Ends the program if it still runs.
    void stop();

private:
    const std::string path_;
    const std::vector<std::string> words_;
    std::optional<Child> child_;
    Descriptor output_;
    std::optional<int> status_;
};

}  // namespace millrace::cli
