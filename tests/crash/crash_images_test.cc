// SPDX-License-Identifier: Apache-2.0
//
// Goal: acknowledged entries survive any crash. After damage, they either survive or the journal reports the damage.
// Method: images of all classes, from every moment of a few short runs. This test takes a sample;
// scripts/crash_images.sh takes all. The sample must also catch each journal with one broken rule.
#include <gtest/gtest.h>

#include <array>

#include "common/telemetry/log.h"
#include "tests/crash/journal_image.h"
#include "tests/sim/scoped_mutant.h"

namespace millrace::crash {
namespace {

constexpr std::size_t kSlice = 3000;

class CrashImages : public ::testing::Test {
protected:
    void SetUp() override { log_line::set_level(log_line::Level::kError); }
    void TearDown() override { log_line::set_level(log_line::Level::kInfo); }

    // Returns the violation from the first image in the sample that detects the broken rule.
    static std::string first_violation() {
        const std::vector<JournalLife> lives = record_lives();
        const JournalImages images{lives};
        std::vector<ImageSpec> specs = images.all();
        JournalImages::shuffle(specs);
        specs.resize(std::min(specs.size(), kSlice));
        for (const ImageSpec& spec : specs) {
            const auto image = images.make(spec);
            if (!image) continue;
            const Verdict verdict = judge(*image);
            if (!verdict.violation.empty()) return std::string{name_of(spec.kind)} + ": " + verdict.violation;
        }
        return {};
    }
    static void expect_caught(const char* mistake) {
        const sim::ScopedMutant mutant{mistake};
        const std::string violation = first_violation();
        EXPECT_NE(violation, "");
        std::fprintf(stderr, "%s\n", violation.c_str());
    }
};

TEST_F(CrashImages, KeepThePromisesOfTheJournal) {
    const std::vector<JournalLife> lives = record_lives();
    ASSERT_EQ(lives.size(), 4u);
    const JournalImages images{lives};
    std::vector<ImageSpec> specs = images.all();
    JournalImages::shuffle(specs);
    ASSERT_GT(specs.size(), kSlice);
    specs.resize(kSlice);
    std::array<int, static_cast<std::size_t>(ImageClass::kCount)> tried{};
    int refused = 0;
    for (const ImageSpec& spec : specs) {
        SCOPED_TRACE(testing::Message() << name_of(spec.kind) << " of '" << lives[spec.life].name << "' after "
                                        << spec.point << " events, " << spec.a << " " << spec.b);
        const auto image = images.make(spec);
        ASSERT_TRUE(image.has_value());
        const Verdict verdict = judge(*image);
        EXPECT_EQ(verdict.violation, "");
        ++tried[static_cast<std::size_t>(spec.kind)];
        refused += verdict.refused ? 1 : 0;
    }
    for (const int count : tried) EXPECT_GT(count, 0) << "a class without an image";
    EXPECT_GT(refused, 100) << "damage that is never noticed";
}

TEST_F(CrashImages, CatchAcknowledgingBeforeTheSync) { expect_caught("journal.acknowledge_before_sync"); }
TEST_F(CrashImages, CatchSkippingTheRecordChecksum) { expect_caught("journal.skip_record_checksum"); }
TEST_F(CrashImages, CatchSkippingTheDirectorySync) { expect_caught("journal.skip_directory_sync"); }
TEST_F(CrashImages, CatchTrustingAnUnprovenTail) { expect_caught("journal.trust_unproven_tail"); }
TEST_F(CrashImages, CatchRetiringFilesBeforeItIsDurable) { expect_caught("journal.retire_before_durable"); }

}  // namespace
}  // namespace millrace::crash
