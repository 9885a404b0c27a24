// SPDX-License-Identifier: Apache-2.0
//
// A short fuzz run of the entry for schemas.

#include <gtest/gtest.h>

#include "common/base/testing/scale.h"
#include "tests/fuzz/corpus.h"
#include "tests/fuzz/entries.h"

namespace millrace::fuzz {
namespace {

TEST(SchemaFuzz, SurvivesTheCorpusAndItsMutations) { run_corpus({{"schemas", schemas}}, at_scale(300)); }

}  // namespace
}  // namespace millrace::fuzz
