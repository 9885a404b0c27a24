// SPDX-License-Identifier: Apache-2.0
//
// Checks the requests for bookmarks, and repeats a call that loses a race.
#include <set>

#include "common/metadata/tree_rules.h"
#include "controller/bookmarks/bookmarks.h"
#include "controller/service/protocol.h"
#include "proto/controller/bookmark_calls.h"
#include "proto/controller/typed_calls.h"

namespace millrace::controller::bookmarks {

namespace {

constexpr int kBookmarkAttempts = 16;
constexpr std::size_t kGroupIdBytes = 16;

Error bad_bookmark(const std::string& why) { return {ErrorCode::kInvalidArgument, why}; }

Result<void> check_positions(records::BookmarkRequest& request) {
    const auto stream_of = [](const auto& one) { return std::tie(one.scope(), one.stream()); };
    auto& positions = *request.mutable_positions();
    std::sort(positions.begin(), positions.end(),
              [&](const auto& a, const auto& b) { return stream_of(a) < stream_of(b); });
    for (int i = 0; i < positions.size(); ++i) {
        const records::BookmarkPosition& one = positions[i];
        MR_TRY_VOID(check_internal_name("scope", one.scope()));
        MR_TRY_VOID(check_internal_name("stream", one.stream()));
        const std::string what = "the position in '" + one.scope() + "/" + one.stream() + "'";
        if (i > 0 && stream_of(positions[i - 1]) == stream_of(one)) return bad_bookmark(what + " is given twice");
        const std::set<std::int64_t> segments{one.segments().begin(), one.segments().end()};
        if (segments.empty() || std::ssize(segments) != one.segments_size() ||
            one.segments_size() != one.offsets_size() || *segments.begin() < 0 || std::ranges::min(one.offsets()) < 0)
            return bad_bookmark(what + " needs one or more different segments, each with an offset of 0 or more");
    }
    return ok();
}

Result<void> check_listed(const records::BookmarkRequest& request) {
    if (request.transactions_size() > proto::kBookmarkTransactionsMax) {
        return bad_bookmark("a bookmark commits at most " + std::to_string(proto::kBookmarkTransactionsMax) +
                            " transactions at once, not " + std::to_string(request.transactions_size()));
    }
    for (const records::BookmarkTransaction& one : request.transactions()) {
        MR_TRY_VOID(check_internal_name("scope", one.scope()));
        // The deletion of an internal stream waits for no transaction.
        MR_TRY_VOID(check_user_name("stream", one.stream()));
    }
    return ok();
}

template <class Request, class Reply>
Task<Result<Reply>> answer_bookmark_call(Bookmarks& bookmarks, Task<Result<Reply>> (Bookmarks::*attempt)(Request),
                                         Request request) {
    request.DiscardUnknownFields();
    for (int left = kBookmarkAttempts;;) {
        Result<Reply> reply = co_await (bookmarks.*attempt)(request);
        if (reply || !reply.error().is(ErrorCode::kVersionMismatch)) co_return reply;
        // Clients retry a call that lost too many races.
        if (--left == 0) co_return Error{ErrorCode::kUnavailable, reply.error().detail()};
    }
}

}  // namespace

Result<store::BookmarkKey> check_request(records::BookmarkRequest& request, bool is_commit) {
    MR_TRY_VOID(check_internal_name("scope", request.scope()));
    MR_TRY_VOID(check_user_name("bookmark", request.name()));
    MR_TRY_VOID(check_listed(request));
    if (!request.range().empty()) {
        if (!is_commit || request.range().size() != proto::kRangeIdBytes || !request.positions().empty() ||
            request.ByteSizeLong() > proto::kRangeBookmarkBytesMax)
            return bad_bookmark("the bookmark of a key range takes only commits, of at most 480 KiB");
        return store::BookmarkKey::of_range({request.scope(), request.name()}, request.range());
    }
    if (request.ByteSizeLong() > proto::kBookmarkBytesMax) {
        return bad_bookmark("the bookmark would have " + std::to_string(request.ByteSizeLong()) + " bytes; at most " +
                            std::to_string(proto::kBookmarkBytesMax) + ". Divide the streams among several bookmarks");
    }
    MR_TRY_VOID(check_positions(request));
    if (!request.has_reader()) return store::BookmarkKey{request.scope(), request.name()};
    const records::BookmarkReader& reader = request.reader();
    if (reader.group_id().size() != kGroupIdBytes || reader.number() < 0 ||
        std::cmp_greater(request.ended_size(), 2 * metadata::kMaxChildren))
        return bad_bookmark("a reader's bookmark needs the group's id, and an offset in its log");
    if (!reader.name().empty()) MR_TRY_VOID(check_user_name("reader", reader.name()));
    return store::BookmarkKey::of_reader(request.scope(), request.name(), reader);
}

// A bookmark that a crash leaves here does no harm, and the next sweep of its group or scope removes it.
template <class Message>
Task<Result<std::string>> Bookmarks::sweep_around(rpc::Handler handler, rpc::Request request) {
    Message message;
    const bool sweeps = !proto::is_dry_run(request.method) && message.ParseFromString(request.body) &&
                        check_internal_name("scope", message.scope()).ok();
    if constexpr (std::is_same_v<Message, service::pb::ScopeInfo>) {
        if (sweeps) (void)co_await sweep(message.scope(), "");
    }
    Result<std::string> reply = co_await handler(std::move(request));
    if constexpr (std::is_same_v<Message, service::pb::ReaderGroupInfo>) {
        if (sweeps && reply) (void)co_await sweep(message.scope(), message.readergroup());
    } else if constexpr (std::is_same_v<Message, service::pb::ReaderGroupConfiguration>) {
        if (sweeps && reply) (void)co_await sweep(message.scope(), message.readergroupname());
    }
    co_return reply;
}

void Bookmarks::serve(Handlers& handlers) {
    const auto add = [&](const auto& call, auto method) {
        proto::serve(handlers, call,
                     [this, method](auto request) { return answer_bookmark_call(*this, method, std::move(request)); });
    };
    add(proto::kOpenBookmarkMethod, &Bookmarks::open);
    add(proto::kCommitBookmarkMethod, &Bookmarks::commit);
    add(proto::kDescribeBookmarkMethod, &Bookmarks::describe);
    add(proto::kDeleteBookmarkMethod, &Bookmarks::remove);
    add(proto::kListBookmarksMethod, &Bookmarks::list);
    add(proto::kRecoverBookmarksMethod, &Bookmarks::recover);
    add(proto::kBindTransactionsMethod, &Bookmarks::step_here);
    proto::serve(handlers, proto::kResumeBookmarksMethod, *this, &Bookmarks::resume);
    const auto extend = [&](std::string_view call, auto method) {
        rpc::Handler& handler = handlers.at(proto::controller_method(call));
        handler = std::bind_front(method, this, std::move(handler));
    };
    extend("updateReaderGroup", &Bookmarks::sweep_around<service::pb::ReaderGroupConfiguration>);
    extend("deleteReaderGroup", &Bookmarks::sweep_around<service::pb::ReaderGroupInfo>);
    extend("deleteScope", &Bookmarks::sweep_around<service::pb::ScopeInfo>);
}

}  // namespace millrace::controller::bookmarks
