// SPDX-License-Identifier: Apache-2.0
//
// Opens, commits, shows and deletes bookmarks.
#include "controller/bookmarks/bookmarks.h"

#include "common/metadata/tree_rules.h"
#include "common/runtime/at_once.h"
#include "common/telemetry/log.h"
#include "proto/controller/bookmark_calls.h"
#include "proto/controller/typed_calls.h"

namespace millrace::controller::bookmarks {

using records::BindTransactionsRequest;
using store::BookmarkKey;
using store::StoredBookmark;

namespace {

// A page ends with the bookmark that takes it beyond this size.
constexpr std::size_t kBookmarkPageBytes = 1024 * 1024;

template <class List>
bool same_entries(const List& a, const List& b) {
    const auto bytes = [](const auto& message) { return message.SerializeAsString(); };
    return std::ranges::equal(a, b, {}, bytes, bytes);
}

using BookmarkPositions = google::protobuf::RepeatedPtrField<records::BookmarkPosition>;

// A commit that was stored below feature level 6 has no histories, and its program may still repeat it.
BookmarkPositions without_histories(BookmarkPositions positions) {
    for (records::BookmarkPosition& position : positions) {
        position.clear_history();
        position.clear_partition_starts();
    }
    return positions;
}

// Only one program holds a version, so a commit that has named it with the same contents was an attempt of this one.
bool has_decided(const records::BookmarkRecord& record, const records::BookmarkRequest& request) {
    return record.decided() != 0 && record.decided() == request.version().number() &&
           record.current().nonce() == request.version().nonce() &&
           same_entries(record.transactions(), request.transactions()) && record.places() == request.places() &&
           same_entries(without_histories(record.positions()), without_histories(request.positions())) &&
           !MR_MUTANT("bookmarks.repeat_is_refused");
}

// Changes with each open and commit, but is of no use for a commit.
std::uint64_t stamp_of(const records::BookmarkRecord& record) {
    return record.current().nonce() ^ record.current().number();
}

records::Bookmark description_of(const StoredBookmark& bookmark) {
    records::Bookmark description;
    description.set_name(bookmark.key.plain_name());
    *description.mutable_positions() = bookmark.record.positions();
    description.set_committed_ms(bookmark.record.committed_ms());
    if (bookmark.record.has_reader()) *description.mutable_reader() = bookmark.record.reader();
    if (!bookmark.record.mark().empty()) description.set_mark_stamp(stamp_of(bookmark.record));
    return description;
}

void claim(records::BookmarkRecord& record, const records::BookmarkRequest& request) {
    if (record.owner().empty() && !request.for_others() && !request.has_reader()) record.set_owner(request.user());
    record.set_mark(request.mark());
}

Result<void> check_mark(const StoredBookmark& bookmark, const records::BookmarkRequest& request) {
    const records::BookmarkRecord& record = bookmark.record;
    const std::string name = bookmark.key.to_string();
    if (request.unmarks() != 0) {
        if (stamp_of(record) == request.unmarks() || record.opened_by() == request.request()) return ok();
        return Error{ErrorCode::kFailedPrecondition,
                     "bookmark " + name + " has changed meanwhile, so its job may still run"};
    }
    if (record.mark().empty() || record.mark() == request.mark()) return ok();
    return Error{ErrorCode::kFailedPrecondition,
                 "bookmark " + name + " is marked by a Flink job that still runs, or that ended without a savepoint. " +
                     "Restore that job and stop it with a savepoint, or accept that its last output may be missing, " +
                     "and run `millrace bookmark unmark " + name + "`"};
}

Error no_bookmark(const BookmarkKey& key) { return {ErrorCode::kNotFound, "no bookmark '" + key.to_string() + "'"}; }

}  // namespace

Task<Result<records::BookmarkReply>> Bookmarks::open(Request request) {
    MR_CO_TRY(const BookmarkKey key, check_request(request));
    // Tools open a bookmark for others, in order to mend it.
    if (!request.for_others()) MR_CO_TRY_VOID(co_await store_.check_no_doubt());
    MR_CO_TRY(std::optional<StoredBookmark> bookmark, co_await store_.load(key));
    if (!bookmark && request.unmarks() != 0) co_return no_bookmark(key);
    if (const Result<void> allowed = bookmark ? check_mark(*bookmark, request) : ok(); !allowed) {
        // This session may lag behind the write that has cleared the mark.
        MR_CO_TRY_VOID(co_await store_.confirm(key, bookmark));
        co_return allowed.error();
    }
    if (request.dry_run()) {
        if (!bookmark) MR_CO_TRY_VOID(co_await streams_.check_is_live(key.scope));
        co_return Reply{};
    }
    records::BookmarkRecord record;
    Reply reply;
    if (request.has_reader()) {
        MR_CO_TRY_VOID(co_await announce({request.scope(), request.name()}));
        MR_CO_TRY(const std::optional<std::string> group, co_await group_of(request));
        reply.set_outcome(group ? Reply::OK : Reply::FENCED);
        if (!group) co_return reply;
        record.set_group(*group);
        *record.mutable_reader() = request.reader();
    }
    // Only one program ever opens the bookmark of a reader.
    const proto::Ticket ticket = request.has_reader() ? 0 : request.ticket();
    if (bookmark && (request.request() == 0 || bookmark->record.opened_by() != request.request())) {
        // A late open must not fence a program that has committed or opened since.
        MR_CO_TRY(const bool is_repeat, proto::is_repeat(bookmark->record.tickets(), ticket));
        if (is_repeat || proto::is_after(bookmark->created.number(), ticket))
            co_return proto::outdated_ticket(Fate::kUnknown);
    }
    proto::note_ticket(*(bookmark ? bookmark->record : record).mutable_tickets(), ticket);
    claim(bookmark ? bookmark->record : record, request);
    if (bookmark) {
        MR_CO_TRY(bookmark, co_await fence(std::move(*bookmark), request.request()));
        record = std::move(bookmark->record);
    } else {
        record.mutable_current()->set_nonce(runtime_.random.next());
        record.mutable_current()->set_number(1);
        record.set_opened_by(request.request());
        const Result<void> created = co_await store_.create(key, record);
        if (!created && created.error().is(ErrorCode::kFailedPrecondition)) (void)co_await sweep(key.scope, "");
        MR_CO_TRY_VOID(created);
    }
    *reply.mutable_version() = record.current();
    *reply.mutable_positions() = record.positions();
    co_return reply;
}

Task<Result<records::NoFields>> Bookmarks::resume(records::ChangeFields request) {
    if (!request.dry_run()) MR_CO_TRY_VOID(co_await store_.end_doubt());
    co_return records::NoFields{};
}

Task<Result<StoredBookmark>> Bookmarks::fence(StoredBookmark bookmark, std::uint64_t request) {
    // A delayed repeat of an open must not fence the program that made it.
    if ((request == 0 || bookmark.record.opened_by() != request) && !MR_MUTANT("bookmarks.open_without_fence")) {
        bookmark.fence();
        bookmark.record.set_opened_by(request);
        MR_CO_TRY_VOID(co_await store_.save(bookmark));
    }
    if (!MR_MUTANT("bookmarks.open_without_finish")) MR_CO_TRY_VOID(co_await finish(bookmark));
    co_return bookmark;
}

Task<Result<std::optional<StoredBookmark>>> Bookmarks::end(BookmarkKey key) {
    // Each lost race is a commit, or the fence of another caller.
    for (;;) {
        MR_CO_TRY(std::optional<StoredBookmark> bookmark, co_await store_.load(key));
        if (!bookmark) co_return bookmark;
        // Callers that end it at once can share one fence.
        Result<StoredBookmark> fenced = co_await fence(std::move(*bookmark), ~std::uint64_t{0});
        if (fenced) co_return std::optional{std::move(*fenced)};
        if (!fenced.error().is(ErrorCode::kVersionMismatch)) co_return fenced.error();
    }
}

Task<Result<records::BookmarkReply>> Bookmarks::commit(Request request) {
    MR_CO_TRY(const BookmarkKey key, check_request(request, true));
    MR_CO_TRY(std::optional<StoredBookmark> bookmark, co_await store_.load(key));
    const records::BookmarkVersion version = request.version();
    if (!bookmark || !has_decided(bookmark->record, request)) {
        const bool is_same = bookmark && (bookmark->record.current().nonce() == version.nonce() ||
                                          MR_MUTANT("bookmarks.version_without_nonce"));
        if (!is_same || bookmark->record.current().number() != version.number()) {
            MR_CO_TRY_VOID(co_await store_.confirm(key, bookmark));
            co_return co_await refuse(std::move(request), Reply::FENCED,
                                      is_same ? "another instance has opened it, a transaction of this commit was "
                                                "aborted, or the server was restored"
                                              : "it was deleted, or the server was recovered",
                                      !is_same || bookmark->record.decided() > version.number());
        }
        MR_CO_TRY(const Listed unbound, co_await take_step(request.transactions(), BindTransactionsRequest::BIND,
                                                           bookmark->binding(version.number())));
        bookmark->fence();
        if (!unbound.empty() && !MR_MUTANT("bookmarks.decide_without_binding")) {
            // This write fails if another attempt has decided the commit, and keeps a slow one from doing so.
            MR_CO_TRY_VOID(co_await store_.save(std::move(*bookmark)));
            co_return co_await refuse(std::move(request), Reply::ABORTED,
                                      "a transaction on '" + unbound[0].scope() + "/" + unbound[0].stream() +
                                          "' is not open: it was ended, its lease expired, or its stream is sealed",
                                      false);
        }
        records::BookmarkRecord& record = bookmark->record;
        claim(record, request);
        record.set_decided(version.number());
        record.set_committed_ms(runtime_.clock.wall_now().time_since_epoch().count());
        *record.mutable_positions() = request.positions();
        record.set_places(request.places());
        *record.mutable_transactions() = request.transactions();
        MR_CO_TRY_VOID(co_await store_.save(*bookmark));
    }
    Reply reply;
    reply.mutable_version()->set_nonce(version.nonce());
    reply.mutable_version()->set_number(bookmark->number_after(version.number()));
    const Result<void> finished = co_await finish(std::move(*bookmark));
    if (!finished) co_return Error{ErrorCode::kUnavailable, finished.error().detail(), Fate::kUnknown};
    co_return reply;
}

Task<Result<records::BookmarkReply>> Bookmarks::refuse(Request request, Reply::Outcome outcome, std::string reason,
                                                       bool may_be_overwritten) {
    // After a failure, the leases end the transactions.
    const Result<Listed> others = co_await take_step(request.transactions(), BindTransactionsRequest::ABORT, {});
    Reply reply;
    reply.set_outcome(outcome);
    reply.set_reason(std::move(reason));
    reply.set_maybe_decided(may_be_overwritten && (!others || others->size() == request.transactions_size()));
    co_return reply;
}

Task<Result<records::Bookmark>> Bookmarks::describe(Request request) {
    MR_CO_TRY(const BookmarkKey key, check_request(request));
    MR_CO_TRY(const std::optional<StoredBookmark> bookmark, co_await store_.load(key));
    if (!bookmark) co_return no_bookmark(key);
    records::Bookmark description = description_of(*bookmark);
    description.set_owner(bookmark->record.owner());
    co_return description;
}

Task<Result<records::Bookmarks>> Bookmarks::list(records::BookmarksRequest request) {
    MR_CO_TRY_VOID(check_internal_name("scope", request.scope()));
    MR_CO_TRY(const std::vector<BookmarkKey> keys, co_await store_.keys(request.scope()));
    if (keys.empty()) MR_CO_TRY_VOID(co_await streams_.scope(request.scope()));
    records::Bookmarks page;
    std::size_t bytes = 0;
    for (const BookmarkKey& key : keys) {
        if (key.name <= request.token()) continue;
        MR_CO_TRY(const std::optional<StoredBookmark> bookmark, co_await store_.load(key));
        if (bookmark) bytes += (*page.add_bookmarks() = description_of(*bookmark)).ByteSizeLong();
        if (bytes < kBookmarkPageBytes) continue;
        page.set_token(key.name);
        break;
    }
    co_return page;
}

Task<Result<records::BookmarkReply>> Bookmarks::remove(Request request) {
    MR_CO_TRY(const BookmarkKey key, check_request(request));
    if (request.has_reader())
        co_return Error{ErrorCode::kInvalidArgument, "a reader's bookmark goes with a reset or deletion of its group"};
    MR_CO_TRY(std::optional<StoredBookmark> bookmark, co_await store_.load(key));
    if (!bookmark || proto::is_after(bookmark->created.number(), request.ticket())) co_return no_bookmark(key);
    MR_CO_TRY_VOID(proto::is_repeat(bookmark->record.tickets(), request.ticket()));
    if (request.dry_run()) co_return Reply{};
    MR_CO_TRY_VOID(co_await finish_and_remove(std::move(*bookmark)));
    MR_LOG_INFO("bookmark deleted", {"bookmark", key.to_string()});
    co_return Reply{};
}

Task<Result<void>> Bookmarks::remove_all(std::string scope, std::function<Task<Result<void>>()> confirm_mark) {
    MR_CO_TRY(std::vector<BookmarkKey> keys, co_await store_.keys(std::move(scope)));
    const auto remove_one = [&](BookmarkKey key) -> Task<Result<void>> {
        MR_CO_TRY(std::optional<StoredBookmark> bookmark, co_await store_.load(std::move(key)));
        if (!bookmark) co_return ok();
        MR_CO_TRY_VOID(co_await confirm_mark());
        co_return co_await finish_and_remove(std::move(*bookmark));
    };
    co_return co_await for_each_at_once(std::move(keys), remove_one);
}

Task<Result<void>> Bookmarks::finish_and_remove(StoredBookmark bookmark) {
    if (!MR_MUTANT("bookmarks.delete_without_finish")) MR_CO_TRY_VOID(co_await finish(bookmark));
    co_return co_await store_.remove(std::move(bookmark));
}

// ---- The transactions ----

Task<Result<void>> Bookmarks::finish(StoredBookmark bookmark) {
    MR_CO_TRY_VOID(co_await take_step(bookmark.record.transactions(), BindTransactionsRequest::COMMIT,
                                      bookmark.binding(bookmark.record.decided())));
    co_return ok();
}

Task<Result<Bookmarks::Listed>> Bookmarks::take_step(Listed listed, Step step, records::BindingRecord binding) {
    std::vector<BindTransactionsRequest> requests;
    for (const records::BookmarkTransaction& one : listed) {
        auto request = std::ranges::find_if(requests, [&one](const BindTransactionsRequest& other) {
            return other.scope() == one.scope() && other.stream() == one.stream();
        });
        if (request == requests.end()) request = requests.emplace(request);
        request->set_scope(one.scope());
        request->set_stream(one.stream());
        request->add_high(one.high());
        request->add_low(one.low());
        if (step == BindTransactionsRequest::BIND) request->add_sizes(one.has_size() ? one.size() : -1);
    }
    Listed refused;
    const auto ask = [&](BindTransactionsRequest request) -> Task<Result<void>> {
        request.set_step(step);
        request.set_binding(binding.SerializeAsString());
        MR_CO_TRY(const records::Verdicts verdicts, co_await step_at_holder(request));
        for (int i = 0; i < request.high_size(); ++i) {
            if (i < verdicts.accepted_size() && verdicts.accepted(i)) continue;
            records::BookmarkTransaction& one = *refused.Add();
            one.set_scope(request.scope());
            one.set_stream(request.stream());
        }
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(std::move(requests), ask));
    co_return refused;
}

Task<Result<records::Verdicts>> Bookmarks::step_at_holder(BindTransactionsRequest request) {
    const auto reply = co_await transactions_.router().forward(
        {request.scope(), request.stream()},
        {std::string{proto::kBindTransactionsMethod}, request.SerializeAsString(), {}, {}});
    if (reply) {
        if (auto verdicts = proto::parse_reply(proto::kBindTransactionsMethod, *reply)) co_return verdicts;
    }
    // The holder's session may not know a new stream yet. This one does, if it has read a decision that lists it.
    Result<records::Verdicts> own = co_await step_here(request);
    if (own || !own.error().is(ErrorCode::kNotFound)) co_return own;
    co_return records::Verdicts{};
}

Task<Result<records::Verdicts>> Bookmarks::step_here(BindTransactionsRequest request) {
    using transactions::State;
    const StreamName name{request.scope(), request.stream()};
    records::BindingRecord binding;
    MR_CO_TRY_VOID(check_internal_name("scope", name.scope));
    MR_CO_TRY_VOID(check_user_name("stream", name.stream));
    if (!binding.ParseFromString(request.binding()) || request.high_size() != request.low_size() ||
        request.high_size() > proto::kBookmarkTransactionsMax)
        co_return Error{ErrorCode::kInvalidArgument, "the request of bindTransactions is malformed"};
    if (request.step() == BindTransactionsRequest::BIND)
        MR_CO_TRY_VOID(metadata::check_user_path(store::bookmark_path({binding.scope(), binding.bookmark()})));
    std::vector<transactions::Id> ids;
    for (int i = 0; i < request.high_size(); ++i) ids.push_back({request.high(i), request.low(i)});

    const std::shared_ptr<transactions::Coordinator> coordinator = transactions_.of(name);
    bool is_taken = true;
    if (request.step() == BindTransactionsRequest::BIND) {
        MR_CO_TRY_VOID(co_await coordinator->find_whole(ids, {request.sizes().begin(), request.sizes().end()}));
        MR_CO_TRY(is_taken, co_await coordinator->bind(ids, std::move(binding)));
    } else if (request.step() == BindTransactionsRequest::COMMIT) {
        MR_CO_TRY_VOID(co_await coordinator->settle(ids, std::move(binding)));
    }
    records::Verdicts verdicts;
    for (const transactions::Id id : ids) {
        if (request.step() == BindTransactionsRequest::ABORT) {
            const transactions::Coordinator::Change abort = [id](transactions::Book& book) { book.abort(id); };
            MR_CO_TRY(const State state, co_await coordinator->state_after(id, abort));
            is_taken = state == State::kAborting || state == State::kAborted;
        }
        verdicts.add_accepted(is_taken);
    }
    co_return verdicts;
}

}  // namespace millrace::controller::bookmarks
