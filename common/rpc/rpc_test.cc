// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/rpc.h"
#include "common/base/error_reasons.h"

#include <gtest/gtest.h>

namespace millrace::rpc {
namespace {

TEST(RpcStatus, KeepsTheMeaningOfCodesThatClientsActOn) {
    for (const ErrorCode code :
         {ErrorCode::kInternal, ErrorCode::kInvalidArgument, ErrorCode::kNotFound, ErrorCode::kAlreadyExists,
          ErrorCode::kCancelled, ErrorCode::kTimedOut, ErrorCode::kUnavailable, ErrorCode::kUnsupported,
          ErrorCode::kPermissionDenied, ErrorCode::kUnauthenticated, ErrorCode::kFailedPrecondition}) {
        EXPECT_EQ(from_status(to_status(code)), code) << to_string(code);
    }
}

TEST(RpcStatus, NeverMakesARetriedCodeOfWhatCannotSucceed) {
    for (const ErrorCode code : {ErrorCode::kInvalidArgument, ErrorCode::kBadRequest, ErrorCode::kTooLarge}) {
        EXPECT_EQ(to_status(code), StatusCode::kInvalidArgument) << to_string(code);
    }
}

TEST(RpcStatus, IsNeverOkForAnError) {
    for (int n = 1; n <= 24; ++n) EXPECT_NE(to_status(static_cast<ErrorCode>(n)), StatusCode::kOk) << n;
}

TEST(RpcMetadata, TakesOnlyWhatTheProtocolCarries) {
    EXPECT_TRUE(check_metadata({}).ok());
    EXPECT_TRUE(check_metadata({{"authorization", "Basic YTpi"}, {"x-1_2.3", ""}}).ok());
    for (const std::string key :
         {"", "Authorization", "a b", "grpc-timeout", "x-bin", "te", "content-type", ":path", "\xc3\xa9", "a\n"}) {
        EXPECT_TRUE(check_metadata({{key, "v"}}).error().is(ErrorCode::kInvalidArgument)) << key;
    }
    for (const std::string value : {" a", "a ", "a\r\nb: c", "\xc3\xa9", "\x7f"}) {
        EXPECT_TRUE(check_metadata({{"k", value}}).error().is(ErrorCode::kInvalidArgument)) << value;
    }
}

TEST(RpcMetadata, CountsWhatTheProtocolCounts) {
    const std::size_t most = kMaxMetadataBytes - kBytesPerMetadataPair;
    EXPECT_TRUE(check_metadata({{"k", std::string(most - 1, 'x')}}).ok());
    EXPECT_TRUE(check_metadata({{"k", std::string(most, 'x')}}).error().is(ErrorCode::kTooLarge));
    Metadata pairs;
    while (check_metadata(pairs).ok()) pairs.emplace("k" + std::to_string(pairs.size()), "");
    EXPECT_LT(pairs.size(), kMaxMetadataBytes / kBytesPerMetadataPair);
}

TEST(RpcStatus, CutsATextThatNoHeaderCarriesAtAWholeCharacter) {
    const auto cut = [](std::string text) { return status_text(Error{ErrorCode::kInternal, std::move(text)}); };
    EXPECT_EQ(cut("no stream 's/\xc3\xa9'"), "no stream 's/\xc3\xa9'");
    EXPECT_EQ(cut(std::string(kMaxStatusTextBytes, 'x')).size(), kMaxStatusTextBytes);
    EXPECT_EQ(cut(std::string(100'000, 'x')).size(), kMaxStatusTextBytes);
    // Each letter has two bytes, which take six when encoded.
    std::string letters;
    for (int i = 0; i < 50'000; ++i) letters += "\xc3\xa9";
    EXPECT_EQ(cut(letters).size(), kMaxStatusTextBytes / 6 * 2);
    EXPECT_EQ(cut("x" + letters).size(), 1 + (kMaxStatusTextBytes - 1) / 6 * 2);
    // Invalid UTF-8: the text consists only of continuation bytes.
    EXPECT_EQ(cut(std::string(100'000, '\x80')).size(), kMaxStatusTextBytes / 3);
}

TEST(RpcStatus, NeverSaysThatNothingWasDoneWhenNobodyKnows) {
    for (int n = 1; n <= 24; ++n) {
        const auto code = static_cast<ErrorCode>(n);
        EXPECT_EQ(status_of(Error{code, ""}), to_status(code));
        EXPECT_EQ(fate_of(status_of(Error{code, "", Fate::kUnknown})), Fate::kUnknown) << to_string(code);
    }
}

TEST(RpcStatus, TakesEveryStatusForAnError) {
    for (int n = 1; n <= 16; ++n) EXPECT_GE(static_cast<int>(from_status(static_cast<StatusCode>(n))), 1) << n;
}

TEST(Trailers, CarryTheFateAndTheReasonWhateverTheTextSays) {
    for (const Fate fate : {Fate::kNotApplied, Fate::kUnknown}) {
        const Error sent = Error{ErrorCode::kTruncated, "text", fate}.because(ErrorReason::kTicketUnused);
        const Error got = with_trailers({ErrorCode::kTruncated, "other text", Fate::kUnknown}, trailers_of(sent));
        EXPECT_EQ(got.fate(), fate);
        EXPECT_TRUE(got.is(ErrorReason::kTicketUnused));
    }
}

TEST(Trailers, LeaveTheDoubtIfTheyAreMissingOrUnknown) {
    const Error lost{ErrorCode::kUnavailable, "text", Fate::kUnknown};
    EXPECT_EQ(with_trailers(lost, {}).fate(), Fate::kUnknown);
    EXPECT_EQ(with_trailers(lost, {{"millrace-fate", "2"}}).fate(), Fate::kUnknown);
    EXPECT_EQ(with_trailers(lost, {{"millrace-fate", ""}}).fate(), Fate::kUnknown);
    const Error outdated{ErrorCode::kTruncated, "the ticket is outdated, and no request with it has taken effect"};
    EXPECT_TRUE(with_trailers(outdated, {}).is(ErrorReason::kTicketInDoubt));
}

}  // namespace
}  // namespace millrace::rpc
