// SPDX-License-Identifier: Apache-2.0
#include "server/frontend/review.h"

#include <utility>

#include "common/base/base64.h"
#include "common/base/crc32c.h"
#include "common/base/text.h"
#include "common/base/transient.h"
#include "proto/controller/typed_calls.h"
#include "proto/records/overview.pb.h"

namespace millrace::server {

namespace {

Error changed_since_preview() {
    return Error{ErrorCode::kFailedPrecondition, "the preview is outdated"}.because(ErrorReason::kChangedSincePreview);
}

}  // namespace

Review::Review(client::ClientCore& core, Step step, std::string token)
    : client{core},
      step_{step},
      is_bound_{step == Step::kChange && !token.empty()},
      token_{is_bound_ ? std::move(token) : ""} {
    client.controller.controllers().mode().is_dry_run = is_preview();
}

Review::~Review() {
    client::ChangeMode& mode = client.controller.controllers().mode();
    mode.is_dry_run = false;
    mode.ticket = 0;
}

void Review::add(std::string line, bool is_loss) {
    preview.lines.push_back(std::move(line));
    preview.has_loss = preview.has_loss || is_loss;
}

// A token guards against accidents. It grants nothing, so it needs no signature.
Result<std::string> Review::pin(std::string now) {
    if (step_ == Step::kPreview) token_ += to_base64(now, Base64::kUrl) + ".";
    if (!is_bound_) return now;
    const std::size_t end = token_.find('.');
    std::optional<std::string> shown = from_base64(std::string_view{token_}.substr(0, end), Base64::kUrl);
    if (end == std::string::npos || !shown) return changed_since_preview();
    token_.erase(0, end + 1);
    return std::move(*shown);
}

Result<void> Review::expect(std::string_view now) {
    const std::string digest = hex_digits(crc32c(as_bytes(now)), 8);
    MR_TRY(const std::string shown, pin(digest));
    return shown == digest ? ok() : changed_since_preview();
}

Result<void> Review::begin_without_ticket(std::string what) {
    what_ = std::move(what);
    return expect(what_);
}

Task<Result<void>> Review::begin(std::string what) {
    MR_CO_TRY_VOID(begin_without_ticket(std::move(what)));
    client::Controllers& controllers = client.controller.controllers();
    std::string issued;
    if (step_ == Step::kPreview) {
        auto answer = co_await controllers.repeat(proto::kTicketMethod.path(), "", client.controller.normally());
        // Pravega knows no tickets, and the dry run reports any other refusal.
        if (answer) issued = std::move(answer->body);
        if (!answer && is_transient(answer.error())) co_return std::move(answer).error().not_applied();
    }
    MR_CO_TRY(const std::string bytes, pin(std::move(issued)));
    if (!is_bound_) co_return ok();
    records::ChangeFields fields;
    if (!fields.ParseFromString(bytes)) co_return changed_since_preview();
    controllers.mode().ticket = fields.ticket();
    co_return ok();
}

Result<void> Review::finish(Result<void> outcome) {
    if (outcome) return outcome;
    const Error& error = outcome.error();
    if (is_preview() && error.is(ErrorReason::kNoDryRun)) {
        add("  " + error.detail() + ", so it may refuse this", false);
        return ok();
    }
    // To a ticket, a later object of the same name is missing.
    const bool is_gone = is_bound_ && error.is(ErrorCode::kNotFound) && error.fate() == Fate::kNotApplied;
    if (!is_gone && !error.is(ErrorReason::kChangedSincePreview)) return outcome;
    return Error{ErrorCode::kFailedPrecondition,
                 std::string{is_gone ? "something was deleted or replaced" : "something has changed"} +
                     " since the preview, so the server did not " + what_ + ". Look again, and then repeat the request"}
        .because(ErrorReason::kChangedSincePreview);
}

}  // namespace millrace::server
