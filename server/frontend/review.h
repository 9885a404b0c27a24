// SPDX-License-Identifier: Apache-2.0
//
// One step of a change that a person may want to see first. The caller runs the same code in each step. In a preview,
// the client's changes are dry runs. A token carries what the preview has shown to the confirmed change
// (docs/internals/decisions/controllers.md#dry-runs).
// Thread rule: the coroutines run on the client's executor. Lifetime: a client has one Review at a time.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "client/client_core.h"

namespace millrace::server {

// What a change is about to do.
struct Preview {
    std::vector<std::string> lines{};
    bool has_loss = true;  // otherwise the change needs no question
};

class Review {
public:
    // kPreview is a dry run that also yields a token.
    enum class Step : std::uint8_t { kDryRun, kPreview, kChange };

    // With a token, kChange does only what that preview has shown.
    Review(client::ClientCore& core, Step step, std::string token = "");
    ~Review();
    Review(const Review&) = delete;
    Review& operator=(const Review&) = delete;

    bool is_preview() const { return step_ != Step::kChange; }
    // Whether this step makes or follows a token.
    bool has_token() const { return step_ == Step::kPreview || is_bound_; }
    std::string token() const { return token_; }
    void add(std::string line, bool is_loss = true);

    // Call this before you look at the object. The next change then fails if another one has followed the preview.
    // `what` continues "the server did not", and must be the same in both steps.
    Task<Result<void>> begin(std::string what);
    // The same for a change that takes no ticket of the controller, so that only expect() binds it.
    Result<void> begin_without_ticket(std::string what);
    // A confirmed change fails unless this text is the same as in its preview.
    Result<void> expect(std::string_view now);
    // A confirmed change gets the value of its preview back. Any other step gets `now`.
    Result<std::string> pin(std::string now);

    // Pass the outcome of the step through this. The preview of a server without dry runs succeeds, and says so.
    Result<void> finish(Result<void> outcome);

    client::ClientCore& client;
    Preview preview{{}, false};

private:
    const Step step_;
    const bool is_bound_;
    std::string token_;  // a confirmed change has the part that it has not followed yet
    std::string what_ = "make the change";
};

}  // namespace millrace::server
