// SPDX-License-Identifier: Apache-2.0
//
// Fuzzes the parsers of credentials, and of the files that the server checks them against.
#include "common/auth/attempts.h"
#include "common/auth/bearer.h"
#include "common/auth/crypto.h"
#include "common/auth/seal.h"
#include "common/auth/tokens.h"
#include "common/auth/users.h"
#include "common/base/text.h"
#include "common/telemetry/audit_log.h"
#include "tests/fuzz/entries.h"
#include "tests/fuzz/input.h"
#include "tests/fuzz/stopped_clock.h"

namespace millrace::fuzz {

void audit_slot(ByteView input) {
    const ByteBuffer own = own_buffer(input);
    const std::string_view text = as_text(own.view());
    const auto line = audit::decode_slot(text);
    MR_CHECK(line ? !*line || text.find(**line) != text.npos : line.error().is(ErrorCode::kUnsupported));
    // Only a right checksum leads to the rest of the parser.
    const std::string_view fitting = text.substr(0, std::min<std::size_t>(text.find('\0'), 2000));
    const auto again = audit::decode_slot(audit::encode_slot(fitting));
    MR_CHECK(again ? *again == fitting : again.error().is(ErrorCode::kUnsupported));
}

void authorization_header(ByteView input) {
    const ByteBuffer own = own_buffer(input);
    const std::string_view text = as_text(own.view());
    MR_CHECK(auth::network_of(text).size() <= text.size() + 12);
    const auto header = auth::AuthorizationHeader::parse(text);
    if (!header) {
        MR_CHECK(header.error().is(ErrorCode::kUnauthenticated));
    } else if (header->scheme == auth::AuthorizationHeader::Scheme::kBasic) {
        const auto again = auth::AuthorizationHeader::parse("Basic " + to_base64(header->user + ":" + header->secret));
        MR_CHECK(again.ok() && again->user == header->user && again->secret == header->secret);
    }
}

void delegation_token(ByteView input) {
    const ByteBuffer own = own_buffer(input);
    const std::string_view text = as_text(own.view());
    const StoppedClock clock;
    auth::TokenAuthority tokens{clock};
    (void)tokens.load_keys(text);
    const std::string key(64, 'k');
    tokens.load_keys(key).value();
    MR_CHECK(tokens.verify(text).error().is(ErrorCode::kUnauthenticated));

    // Only a right signature leads to the parser of the claims.
    const std::string body = auth::encode_base64url(R"({"alg":"HS512"})") + "." + auth::encode_base64url(text);
    const auto token = tokens.verify(body + "." + auth::encode_base64url(auth::hmac_sha512(key, body)));
    if (!token || token->node) return;
    const auto reissued = tokens.issue(token->user, token->grants);
    if (reissued.value().size() > auth::kMaxTokenBytes) return;
    const auto again = tokens.verify(*reissued);
    MR_CHECK(again.ok() && !again->node && again->user == token->user && again->grants.size() == token->grants.size());
}

void bearer_token(ByteView input) {
    const ByteBuffer own = own_buffer(input);
    std::string_view text = as_text(own.view());
    const std::string_view token = take_until(text, '\n');
    const auto keys = auth::BearerKeys::parse(text);
    if (!keys) {
        MR_CHECK(keys.error().is(ErrorCode::kInvalidArgument));
        return;
    }
    const auto claims = keys->verify(token, {"issuer", {"millrace"}});
    MR_CHECK(claims ? claims->subject == "ann" : claims.error().is(ErrorCode::kUnauthenticated));
}

void scram_messages(ByteView input) {
    static const auto keys = auth::ScramKeys::of("unknown", auth::PasswordHash::of("unknown", 1), {"salt", 1});
    const ByteBuffer own = own_buffer(input);
    std::string_view last = as_text(own.view());
    const std::string_view first = take_until(last, '\n');
    for (const auto hash : {auth::ScramHash::kSha256, auth::ScramHash::kSha512}) {
        auto dialogue = auth::ScramDialogue::begin(hash, first);
        MR_CHECK(dialogue ? !dialogue->name().empty() : dialogue.error().is(ErrorCode::kUnauthenticated));
        if (!dialogue) return;
        const std::string challenge = dialogue->challenge(keys.salt, "ours");
        MR_CHECK(split(challenge, ",").size() == 3);
        const auto proof = dialogue->finish(last);
        MR_CHECK(proof ? last.find("ours,") != last.npos && !keys.check(*proof)
                       : proof.error().is(ErrorCode::kUnauthenticated));
    }
}

void users_file(ByteView input) {
    const ByteBuffer own = own_buffer(input);
    const std::string_view text = as_text(own.view());
    static const auto keys = auth::SealKeys::parse(std::string(64, 'k')).value();
    const std::string sealed = keys.seal("/p", text);
    MR_CHECK(keys.open("/p", sealed).value() == text && !keys.open("/p", text) &&
             !keys.open("/p", sealed.substr(0, 9) + std::string{text}));
    const auto users = auth::Users::parse(text);
    if (!users) {
        MR_CHECK(users.error().is(ErrorCode::kInvalidArgument) || users.error().is(ErrorCode::kTooLarge));
        return;
    }
    if (users->all().empty()) return;
    const auth::User& user = *users->all().begin()->second;
    (void)auth::permission_on(user.rules, auth::stream_resource("a.b", user.name));
    const auto rewritten = auth::Users::parse(auth::with_user(text, user));
    MR_CHECK(rewritten.ok() && rewritten->all().size() == users->all().size() &&
             rewritten->find(user.name)->to_line() == user.to_line());
    const auto fewer = auth::Users::parse(auth::without_user(text, user.name));
    MR_CHECK(fewer.ok() && fewer->all().size() + 1 == users->all().size() && !fewer->find(user.name));
}

}  // namespace millrace::fuzz
