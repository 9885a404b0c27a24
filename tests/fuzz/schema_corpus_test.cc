// SPDX-License-Identifier: Apache-2.0
//
// A short fuzz run of the entry for schemas, part of every test run. MILLRACE_SEEDS sets the number of mutations.
#include <cstdlib>

#include <gtest/gtest.h>

#include "tests/fuzz/corpus.h"
#include "tests/fuzz/entries.h"

namespace millrace::fuzz {
namespace {

TEST(SchemaFuzz, SurvivesTheCorpusAndItsMutations) {
    const char* const mutations = std::getenv("MILLRACE_SEEDS");
    run_corpus({{"schemas", schemas}}, mutations != nullptr ? std::atoi(mutations) : 300);
}

}  // namespace
}  // namespace millrace::fuzz
