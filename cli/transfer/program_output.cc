// SPDX-License-Identifier: Apache-2.0
#include "cli/transfer/program_output.h"

#include "server/os/signals.h"

namespace millrace::cli {
namespace {

// The longest delay in noticing a stop signal while the program runs without its output.
constexpr std::chrono::milliseconds kExitCheckEvery{50};
// The time between SIGTERM and SIGKILL.
constexpr std::chrono::seconds kProgramCleanUpTime{2};

}  // namespace

Result<std::unique_ptr<ProgramOutput>> ProgramOutput::find(std::vector<std::string> words) {
    const Result<std::string> path = find_program(words.front());
    if (!path) return Error{ErrorCode::kInvalidArgument, path.error().detail()};
    return std::make_unique<ProgramOutput>(*path, std::move(words));
}

Result<std::size_t> ProgramOutput::read(char* into, std::size_t size) {
    if (!child_) {
        MR_TRY(output_, child_.emplace().start_for_output(path_, words_));
    }
    MR_TRY(const std::size_t got, read_some(output_.number(), into, size));
    if (got > 0) return got;
    while (!status_) {
        if (stop_requested()) return Error{ErrorCode::kCancelled, "interrupted"};
        status_ = child_->wait(kExitCheckEvery);
    }
    if (status_ == 0) return got;
    return Error{ErrorCode::kFailedPrecondition,
                 "the program '" + words_.front() + "' has failed with status " + std::to_string(*status_)};
}

void ProgramOutput::stop() {
    output_ = {};
    if (child_) child_->terminate(kProgramCleanUpTime);
    child_.reset();
}

}  // namespace millrace::cli
