// SPDX-License-Identifier: Apache-2.0
#include "client/bookmark/bookmark_calls.h"

#include "client/control/call_into.h"
#include "client/group/frontier.h"
#include "client/transaction/transaction_core.h"
#include "common/base/error_reasons.h"
#include "common/runtime/mutant.h"
#include "proto/records/bookmarks.pb.h"

namespace millrace::client {

namespace {

using records::BookmarkReply;
using records::BookmarkRequest;

// A controller waits a few seconds for each silent holder of a stream before it does the work itself.
constexpr std::chrono::seconds kBookmarkReplyTime{10};

Result<BookmarkRequest> bookmark_request(const BookmarkName& name, const std::optional<Membership>& membership = {}) {
    MR_TRY_VOID(check_internal_name("scope", name.scope));
    MR_TRY_VOID(check_user_name("bookmark", name.bookmark));
    BookmarkRequest request;
    request.set_scope(name.scope);
    request.set_name(name.bookmark);
    if (!membership) return request;
    records::BookmarkReader& reader = *request.mutable_reader();
    reader.set_group_id(membership->group_id);
    reader.set_generation(membership->generation);
    reader.set_number(membership->number);
    reader.set_name(membership->reader);
    return request;
}

std::vector<Position> to_positions(const google::protobuf::RepeatedPtrField<records::BookmarkPosition>& stored) {
    std::vector<Position> positions;
    for (const records::BookmarkPosition& one : stored) {
        positions.push_back({{one.scope(), one.stream()}, {}, one.history()});
        positions.back().partition_starts.assign(one.partition_starts().begin(), one.partition_starts().end());
        for (int i = 0; i < std::min(one.segments_size(), one.offsets_size()); ++i)
            positions.back().offsets.emplace(SegmentId{one.segments(i)}, one.offsets(i));
    }
    return positions;
}

// A client that does not know the field `history` may omit finished segments.
Task<Result<std::vector<Position>>> to_complete_positions(
    ClientCore& client, const google::protobuf::RepeatedPtrField<records::BookmarkPosition>& stored) {
    std::vector<Position> positions = to_positions(stored);
    for (int i = 0; i < stored.size(); ++i) {
        if (stored[i].has_history()) continue;
        Position& position = positions[static_cast<std::size_t>(i)];
        MR_CO_TRY(position, co_await group::complete_stored(client, position));
    }
    co_return positions;
}

Task<Result<BookmarkDescription>> to_description(ClientCore& client, const records::Bookmark& bookmark) {
    BookmarkDescription description{bookmark.name(), bookmark.reader().name(), {}, {}};
    if (bookmark.has_reader() && description.reader.empty())
        description.reader = std::to_string(bookmark.reader().number());
    std::vector<Position> positions = to_positions(bookmark.positions());
    if (!bookmark.has_reader()) {
        MR_CO_TRY(positions, co_await to_complete_positions(client, bookmark.positions()));
    }
    for (Position& position : positions) description.streams.push_back({std::move(position)});
    if (bookmark.committed_ms() != 0)
        description.committed_at.emplace(std::chrono::milliseconds{bookmark.committed_ms()});
    description.marked = bookmark.mark_stamp() != 0;
    co_return description;
}

// The messages live in the caller's frame. Returns whether an earlier attempt may have taken effect.
template <class Request, class Reply>
Task<Result<Fate>> call_for_bookmark(ClientCore& client, const proto::Call<Request, Reply>& method,
                                     const Request& request, Reply& reply) {
    CallTimeouts timeouts = client.controller.normally();
    timeouts.changes = method.name == "commitBookmark" || method.name == "deleteBookmark";
    timeouts.held = kBookmarkReplyTime;
    const Result<Fate> answer = co_await call_into(client.controller, method, timeouts, request, reply);
    if (!answer && answer.error().is(ErrorCode::kUnsupported)) {
        co_return Error{ErrorCode::kUnsupported,
                        "the controller has no bookmarks: it is an older Millrace, or another program"};
    }
    co_return answer;
}

Task<Result<BookmarkReply>> fencing_call(ClientCore& client, const proto::Call<BookmarkRequest, BookmarkReply>& method,
                                         BookmarkRequest request) {
    BookmarkReply reply;
    MR_CO_TRY_VOID(co_await call_for_bookmark(client, method, request, reply));
    if (reply.outcome() == BookmarkReply::OK) co_return reply;
    co_return Error{ErrorCode::kFenced, "reader group " + request.scope() + "/" + request.name() + " is being reset"};
}

}  // namespace

Task<Result<std::shared_ptr<BookmarkCore>>> BookmarkCore::open(ClientCore& client, BookmarkName name,
                                                               std::optional<Membership> membership) {
    MR_CO_TRY(BookmarkRequest request, bookmark_request(name, membership));
    request.set_request(client.runtime.random.next());
    MR_CO_TRY(const BookmarkReply reply, co_await fencing_call(client, proto::kOpenBookmarkMethod, std::move(request)));
    auto bookmark = std::make_shared<BookmarkCore>(client, std::move(name), std::move(membership));
    bookmark->nonce_ = reply.version().nonce();
    bookmark->number_ = reply.version().number();
    bookmark->positions_ = to_positions(reply.positions());
    if (!bookmark->membership_) {
        MR_CO_TRY(bookmark->positions_, co_await to_complete_positions(client, reply.positions()));
    }
    co_return bookmark;
}

Task<Result<void>> BookmarkCore::commit(TransactionCores transactions, std::vector<Position> positions) {
    MR_CO_TRY(BookmarkRequest request, bookmark_request(name_, membership_));
    std::ranges::sort(positions, {}, &Position::stream);
    for (const Position& position : positions) {
        records::BookmarkPosition& one = *request.add_positions();
        one.set_scope(position.stream.scope);
        one.set_stream(position.stream.stream);
        if (!membership_) one.set_history(position.history);
        one.mutable_partition_starts()->Add(position.partition_starts.begin(), position.partition_starts.end());
        for (const auto& [segment, offset] : position.offsets) {
            one.add_segments(segment.value);
            one.add_offsets(offset);
        }
    }
    MR_CO_TRY_VOID(co_await submit(std::move(transactions), std::move(request)));
    positions_ = std::move(positions);
    co_return ok();
}

Task<Result<void>> BookmarkCore::submit(TransactionCores transactions, BookmarkRequest request) {
    request.mutable_version()->set_nonce(nonce_);
    request.mutable_version()->set_number(number_);
    for (const auto& transaction : transactions) {
        records::BookmarkTransaction& one = *request.add_transactions();
        one.set_scope(transaction->stream().scope);
        one.set_stream(transaction->stream().stream);
        one.set_high(static_cast<std::uint64_t>(transaction->id().high));
        one.set_low(static_cast<std::uint64_t>(transaction->id().low));
        one.set_size(transaction->size());
    }
    const std::string subject = "the commit of bookmark " + name_.to_string();
    const std::string bytes = request.SerializeAsString();
    if (!is_settled() && (fate_ != Fate::kUnknown || bytes != unfinished_)) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        subject + " is refused, because an earlier one has failed. Open the bookmark again"};
    }
    unfinished_ = bytes;

    for (const auto& transaction : transactions) transaction->end_writes();
    Result<void> outcome = ok();
    for (const auto& transaction : transactions) {
        if (outcome && !MR_MUTANT("bookmarks.commit_unflushed")) outcome = co_await transaction->complete();
    }
    BookmarkReply reply;
    if (outcome) {
        const Result<Fate> called = co_await call_for_bookmark(client_, proto::kCommitBookmarkMethod, request, reply);
        if (!called) outcome = called.error();
        if ((called ? *called : called.error().fate()) == Fate::kUnknown) fate_ = Fate::kUnknown;
    }
    if (outcome && reply.outcome() != BookmarkReply::OK) {
        // Only the controller can tell, because even a single call may have run twice.
        fate_ = reply.maybe_decided() ? Fate::kUnknown : Fate::kNotApplied;
        outcome = Error{reply.outcome() == BookmarkReply::FENCED ? ErrorCode::kFenced : ErrorCode::kFailedPrecondition,
                        reply.reason()};
    }
    // A repeat needs the transactions' leases.
    if (outcome || fate_ != Fate::kUnknown) {
        for (const auto& transaction : transactions) co_await transaction->close();
    }
    if (!outcome) {
        const std::string verdict = fate_ == Fate::kUnknown ? " may or may not have happened: " : " has failed: ";
        co_return Error{outcome.error().code(), subject + verdict + outcome.error().detail(), fate_}.because(
            outcome.error().reason());
    }
    unfinished_.clear();
    fate_ = Fate::kNotApplied;
    number_ = reply.version().number();
    co_return ok();
}

Task<Result<std::vector<Position>>> recover_bookmarks(ClientCore& client, BookmarkName group, Membership state,
                                                      std::vector<std::int64_t> marked,
                                                      std::vector<std::int64_t> ended) {
    MR_CO_TRY(BookmarkRequest request, bookmark_request(group, state));
    request.mutable_marked()->Add(marked.begin(), marked.end());
    request.mutable_ended()->Add(ended.begin(), ended.end());
    MR_CO_TRY(const BookmarkReply reply,
              co_await fencing_call(client, proto::kRecoverBookmarksMethod, std::move(request)));
    co_return to_positions(reply.positions());
}

Task<Result<BookmarkDescription>> describe_bookmark(ClientCore& client, BookmarkName name) {
    MR_CO_TRY(const BookmarkRequest request, bookmark_request(name));
    records::Bookmark reply;
    MR_CO_TRY_VOID(co_await call_for_bookmark(client, proto::kDescribeBookmarkMethod, request, reply));
    co_return co_await to_description(client, reply);
}

Task<Result<std::vector<BookmarkDescription>>> list_bookmarks(ClientCore& client, std::string scope) {
    std::vector<BookmarkDescription> bookmarks;
    const auto add = [&bookmarks](BookmarkDescription one) { bookmarks.push_back(std::move(one)); };
    MR_CO_TRY_VOID(co_await visit_bookmarks(client, std::move(scope), add));
    co_return bookmarks;
}

Task<Result<void>> visit_bookmarks(ClientCore& client, std::string scope,
                                   std::function<void(BookmarkDescription)> visit) {
    MR_CO_TRY_VOID(check_internal_name("scope", scope));
    records::BookmarksRequest request;
    request.set_scope(scope);
    do {
        records::Bookmarks page;
        const auto called = co_await call_for_bookmark(client, proto::kListBookmarksMethod, request, page);
        if (!called && called.error().is(ErrorCode::kNotFound)) co_return does_not_exist(Missing::Kind::kScope, scope);
        MR_CO_TRY_VOID(called);
        for (const records::Bookmark& one : page.bookmarks()) {
            MR_CO_TRY(BookmarkDescription description, co_await to_description(client, one));
            visit(std::move(description));
        }
        request.set_token(page.token());
    } while (!request.token().empty());
    co_return ok();
}

Task<Result<BookmarkDescription>> with_lag(ClientCore& client, BookmarkDescription bookmark) {
    // A reader's positions cover only its share of the keys.
    if (!bookmark.reader.empty()) co_return bookmark;
    for (BookmarkDescription::Stream& one : bookmark.streams) {
        const StreamName& stream = one.position.stream;
        const auto frontier = co_await group::find_frontier(client, stream, one.position.offsets, {});
        Result<std::int64_t> bytes = frontier ? Result<std::int64_t>{0} : frontier.error();
        if (frontier) bytes = co_await group::bytes_after(client, stream, *frontier, {});
        if (bytes) {
            one.unread_bytes = *bytes;
        } else if (const Error& error = bytes.error(); !error.is(ErrorCode::kNotFound) &&
                                                       !error.is(ErrorCode::kInvalidArgument) &&
                                                       !error.is(ErrorCode::kPermissionDenied)) {
            co_return error;
        }
    }
    co_return bookmark;
}

Task<Result<void>> unmark_bookmark(ClientCore& client, BookmarkName name) {
    MR_CO_TRY(BookmarkRequest request, bookmark_request(name));
    records::Bookmark seen;
    MR_CO_TRY_VOID(co_await call_for_bookmark(client, proto::kDescribeBookmarkMethod, request, seen));
    if (seen.mark_stamp() == 0) co_return ok();
    request.set_unmarks(seen.mark_stamp());
    request.set_request(client.runtime.random.next() | 1);
    request.set_for_others(true);
    MR_CO_TRY_VOID(co_await fencing_call(client, proto::kOpenBookmarkMethod, std::move(request)));
    co_return ok();
}

Task<Result<void>> delete_bookmark(ClientCore& client, BookmarkName name) {
    MR_CO_TRY(const BookmarkRequest request, bookmark_request(name));
    BookmarkReply reply;
    MR_CO_TRY_VOID(co_await call_for_bookmark(client, proto::kDeleteBookmarkMethod, request, reply));
    co_return ok();
}

}  // namespace millrace::client
