// SPDX-License-Identifier: Apache-2.0
//
// A short fuzz run of the entries for credentials and limits, part of every test run. PyJWT signed the tokens in the
// corpus bearer_token, so they also check each algorithm against another implementation.
#include <gtest/gtest.h>

#include "common/auth/bearer.h"
#include "common/auth/tokens.h"
#include "common/base/text.h"
#include "tests/fuzz/corpus.h"
#include "tests/fuzz/entries.h"
#include "tests/fuzz/input.h"
#include "tests/fuzz/stopped_clock.h"

namespace millrace::fuzz {
namespace {

const Entries kAuthEntries{{"authorization_header", authorization_header},
                           {"delegation_token", delegation_token},
                           {"bearer_token", bearer_token},
                           {"audit_slot", audit_slot},
                           {"scram_messages", scram_messages},
                           {"users_file", users_file},
                           {"limits_file", limits_file},
                           {"usage_report", usage_report}};

void expect_only_the_original_verifies(std::string_view token, int mutations,
                                       const std::function<bool(std::string_view)>& verifies) {
    ASSERT_TRUE(verifies(token));
    Dice dice{4};
    for (int i = 0; i < mutations; ++i) {
        const ByteBuffer changed = mutated(own_buffer(as_bytes(token)), dice);
        const std::string_view text = as_text(changed.view());
        ASSERT_EQ(verifies(text), text == token) << text;
    }
}

TEST(AuthFuzz, SurvivesTheCorpusAndItsMutations) { run_corpus(kAuthEntries, 200); }

TEST(AuthFuzz, SurvivesRandomBytes) { run_random_bytes(kAuthEntries, 2000); }

TEST(AuthFuzz, NoMutatedDelegationOrNodeTokenVerifies) {
    const StoppedClock clock;
    auth::TokenAuthority tokens{clock};
    ASSERT_TRUE(tokens.load_keys(std::string(64, 'k')));
    for (const std::string& token : {*tokens.issue("ann", {{"s", "x", Permission::kRead}}), tokens.node_token()})
        expect_only_the_original_verifies(token, 10'000,
                                          [&](std::string_view text) { return tokens.verify(text).ok(); });
}

TEST(AuthFuzz, EveryAlgorithmVerifiesAndNoMutatedBearerTokenDoes) {
    int good = 0;
    for (const auto& file : files_of("bearer_token")) {
        const std::string name = file.filename();
        if (!name.starts_with("good-") && !name.starts_with("refused-")) continue;
        SCOPED_TRACE(name);
        const ByteBuffer contents = contents_of(file);
        std::string_view text = as_text(contents.view());
        const std::string_view token = take_until(text, '\n');
        const auto keys = auth::BearerKeys::parse(text);
        ASSERT_TRUE(keys) << keys.error().detail();
        const auto verifies = [&](std::string_view one) { return keys->verify(one, {"issuer", {"millrace"}}).ok(); };
        if (name.starts_with("refused-")) {
            EXPECT_FALSE(verifies(token));
            continue;
        }
        ++good;
        expect_only_the_original_verifies(token, 750, verifies);
    }
    EXPECT_GE(good, 14);
}

}  // namespace
}  // namespace millrace::fuzz
