// SPDX-License-Identifier: Apache-2.0
//
// A short fuzz run of the entry for topics. Its corpus has the examples of docs/formats/topics.md.
#include <gtest/gtest.h>

#include "tests/fuzz/corpus.h"
#include "tests/fuzz/entries.h"

namespace millrace::fuzz {
namespace {

TEST(TopicFuzz, CorpusAndRandomBytesAreSurvived) {
    const Entries entries{{"topic_frames", topic_frames}};
    run_corpus(entries, 4000);
    run_random_bytes(entries, 2000);
}

}  // namespace
}  // namespace millrace::fuzz
