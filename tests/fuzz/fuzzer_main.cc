// SPDX-License-Identifier: Apache-2.0
//
// Wraps the fuzz entry that MR_FUZZ_ENTRY names as a libFuzzer program.
#include <cstddef>
#include <cstdint>
#include <span>

#include "common/telemetry/log.h"
#include "tests/fuzz/entries.h"

// Nearly every input is damaged, so warnings would flood the output.
extern "C" int LLVMFuzzerInitialize(int*, char***) {
    millrace::log_line::set_level(millrace::log_line::Level::kError);
    return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    millrace::fuzz::MR_FUZZ_ENTRY(std::as_bytes(std::span{data, size}));
    return 0;
}
