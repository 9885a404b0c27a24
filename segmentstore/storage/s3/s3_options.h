// SPDX-License-Identifier: Apache-2.0
//
// The limits of the S3 storage. Only tests change them.
#pragma once

#include <chrono>
#include <cstddef>

#include "segmentstore/storage/s3/aws_settings.h"

namespace millrace::storage::s3 {

struct Options {
    Environment environment = process_variable;
    int attempts = 6;
    // The pause before the second attempt is between half of this and all of it. Each further pause is twice as long.
    std::chrono::milliseconds first_pause{100};
    // No attempt begins later than this after the first. A call also waits at most this long for a free thread.
    std::chrono::milliseconds max_wait{30'000};
    std::chrono::milliseconds silence_max{20'000};
    // The same limit for the first attempt to read an object. Each further attempt gets twice as long. Amazon advises
    // 2 seconds, because a new request is likely to take a faster path than a stalled one.
    std::chrono::milliseconds read_silence{2'000};
    // S3 demands at least 5 MiB for all parts of an upload but the last.
    std::size_t part_bytes = 8 * 1024 * 1024;
    std::size_t page_keys = 1000;
    // How often a standalone server looks whether another one asks for its storage, and how long that one waits.
    std::chrono::milliseconds claim_poll{3'000};
    std::chrono::milliseconds claim_wait{10'000};
};

}  // namespace millrace::storage::s3
