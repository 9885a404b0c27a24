// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/first_uses.h"

#include <optional>
#include <utility>

#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "segmentstore/port/answers.h"

namespace millrace::segmentstore {

namespace {

// Returns the name of the parent, or nothing if this is not the segment of a transaction.
std::optional<std::string_view> transaction_parent(std::string_view segment) {
    constexpr std::string_view kMark = "#transaction.";
    constexpr std::size_t kSuffixBytes = kMark.size() + 32;
    if (segment.size() <= kSuffixBytes || !segment.substr(segment.size() - kSuffixBytes).starts_with(kMark))
        return std::nullopt;
    return segment.substr(0, segment.size() - kSuffixBytes);
}

Error too_many_first_uses() { return {ErrorCode::kTooLarge, kTooManyFirstUsesMessage}; }

}  // namespace

bool FirstUses::is_candidate(std::string_view segment) const {
    const std::optional<std::string_view> parent = ask_ ? transaction_parent(segment) : std::nullopt;
    return parent && parse_segment_name(*parent).ok();
}

// Clients see the errors, and each cause has a code of its own.
Task<Result<bool>> FirstUses::create(ContainerHandle container, std::string segment) {
    if (finished_.contains(segment)) co_return false;
    if (waiting_ >= kWaitingMax) co_return too_many_first_uses();
    const std::uint64_t finishes_before = finishes_;
    MR_CO_TRY(const bool allowed, co_await ask(segment));
    if (!allowed) co_return false;
    if (finished_.contains(segment) && !MR_MUTANT("store.create_after_finish")) {
        MR_PROBE("store.permission_overtaken");
        co_return false;
    }
    // This loop would not know of a merge or a deletion that another owner has served, or that it has forgotten.
    if (containers_.find(container->id()) != container || containers_.is_paused(container->id()))
        co_return Error{ErrorCode::kClosed, kStoppedMessage};
    if (finishes_ - finishes_before >= DeletedNames::kRemembered) co_return too_many_first_uses();
    const container::Status status =
        throttle_.may_free() ? container->create_for_append(segment).status : container::Status::kFull;
    if (status == container::Status::kFull) co_return Error{ErrorCode::kNoSpace, kFullMessage};
    if (status == container::Status::kStopped) co_return Error{ErrorCode::kClosed, kStoppedMessage};
    co_return status == container::Status::kOk || status == container::Status::kAlreadyExists;
}

Task<Result<bool>> FirstUses::ask(std::string segment) {
    const StreamName stream = parse_segment_name(*transaction_parent(segment)).value().stream;
    auto place = questions_.find(stream);
    if (place == questions_.end()) {
        const auto send = [this, stream](std::vector<std::string> names) { return ask_(stream, std::move(names)); };
        place = questions_.try_emplace(stream, clock_, send).first;
    }
    ++waiting_;
    ++place->second.waiting;
    Result<bool> allowed = co_await place->second.batcher.add(std::move(segment));
    --waiting_;
    if (--place->second.waiting == 0) questions_.erase(place);
    if (!allowed)
        co_return Error{ErrorCode::kUnavailable, std::string{kNoCoordinatorMessage} + ": " + allowed.error().detail()};
    co_return allowed;
}

void FirstUses::finish(std::string_view segment) {
    if (!ask_ || !transaction_parent(segment)) return;
    finished_.add(segment);
    ++finishes_;
}

}  // namespace millrace::segmentstore
