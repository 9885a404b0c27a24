// SPDX-License-Identifier: Apache-2.0
//
// The process's output. A broken or stalled pipe must not keep the process from exiting. Thread rule: one thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/result.h"
#include "server/os/files.h"

namespace millrace {

class Output {
public:
    // The caller owns the descriptor and keeps it open while this object lives. `name` appears in messages.
    explicit Output(int descriptor, std::string name = "the output");

    struct Written {
        std::size_t bytes = 0;  // bytes written; all of them unless there is an error
        Result<void> result = ok();
    };
    // Waits until all bytes are written. Errors: kClosed (broken pipe), kCancelled (still blocked a second after
    // stop_requested()), kNoSpace, kIo.
    Written write(std::string_view bytes);

    // Whether the pipe's reader has closed it.
    bool closed() const;
    // Waits until the next program has read everything from the pipe; does nothing for other outputs. Fails like
    // write().
    Result<void> drain() const;
    // Syncs the output if it is a file; otherwise does nothing.
    Result<void> sync();

private:
    enum class Kind : std::uint8_t {
        kPlain,  // write() blocks only for disk I/O, if at all
        kSocket,
        kWaits,
    };

    // Writes without blocking. Returns the number of bytes written, or -errno.
    std::ptrdiff_t take(std::string_view bytes) const;

    const std::string name_;
    int descriptor_;
    Kind kind_ = Kind::kPlain;
    Descriptor own_;
};

// Writes all bytes. Errors: kClosed (broken pipe), kFailedPrecondition (the stream was closed at startup), kNoSpace,
// kIo, kCancelled (see Output).
Result<void> write_all(int descriptor, std::string_view bytes);

}  // namespace millrace
