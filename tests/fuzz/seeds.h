// SPDX-License-Identifier: Apache-2.0
//
// The fuzzers' seed inputs: one valid example of each message and disk format. make_corpus.cc writes them to
// tests/fuzz/corpus, and a test checks that the stored files are up to date.
// Thread rule: pure.
#pragma once

#include <string>
#include <vector>

#include "common/base/bytes.h"

namespace millrace::fuzz {

struct Seed {
    std::string entry;  // a name from entries.h; also the folder
    std::string name;   // the file's name
    ByteBuffer bytes;
};

std::vector<Seed> wire_seeds();
std::vector<Seed> disk_seeds();

}  // namespace millrace::fuzz
