// SPDX-License-Identifier: Apache-2.0
//
// Ends the transaction of `millrace write --atomic`.
#pragma once

#include "cli/command.h"

namespace millrace::cli {

enum class AtomicOutcome : std::uint8_t {
    kVisible,
    kCommitted,  // committed, but the command stopped waiting for the events to become visible
    kAborted,
    kUnknown,
};

// Commits if `complete`, and aborts otherwise. Retries until --retry-timeout or a stop signal. Explains every outcome
// except kVisible on stderr.
AtomicOutcome end_atomic_write(const CommandLine& line, const StreamName& stream, Transaction& transaction,
                               bool complete);

}  // namespace millrace::cli
