// SPDX-License-Identifier: Apache-2.0
#include "controller/users/user_service.h"

#include <algorithm>
#include <utility>

#include "common/auth/attempts.h"
#include "common/base/text.h"
#include "common/runtime/backoff.h"
#include "common/runtime/mutant.h"
#include "common/telemetry/log.h"
#include "controller/store/paths.h"
#include "proto/controller/ticket.h"

namespace millrace::controller::users {
namespace {

using Buckets = std::map<std::size_t, auth::Users::ByName>;

constexpr Feature kStoredUsers{7};
constexpr std::size_t kBucketBytesMax = auth::kMaxUsersFileBytes / auth::kUserBuckets;
constexpr std::size_t kListBytesMax = 2 << 20;
constexpr std::chrono::seconds kCommitTime{10};
// A node that has died counts as silent until ZooKeeper ends its session.
constexpr std::chrono::seconds kBeyondSession{5};
constexpr std::chrono::seconds kTidyEvery{1};

Error refusal(std::string why) { return {ErrorCode::kFailedPrecondition, std::move(why)}; }
Error without_security() { return refusal("security is off, so the server has no users"); }

bool is_loopback_peer(const std::string& peer) {
    const std::string network = auth::network_of(peer);
    return network.starts_with("127.") || peer.find("[::1]") != peer.npos || peer.find("%5B::1%5D") != peer.npos;
}

auth::Users::ByName& contents_of(Buckets& changed, const Stored& now, const std::string& name) {
    const std::size_t index = auth::bucket_of_user(name);
    return changed.try_emplace(index, now.buckets[index].users->all()).first->second;
}

bool has_administrator(const auth::Users::ByName& users) {
    return std::ranges::any_of(users, [](const auto& entry) { return entry.second->is_administrator(); });
}

bool has_password(const auth::User& user, std::string_view password) {
    if (user.password) return user.password->matches(password);
    return std::ranges::all_of(user.scram, [&](const auth::ScramKeys& keys) { return keys.matches(password); });
}

}  // namespace

Task<Result<void>> UserService::start(proto::Handlers& handlers) {
    proto::serve(handlers, proto::kListUsersMethod, *this, &UserService::list);
    handlers.emplace(proto::kChangeUsersMethod.path(), [this](rpc::Request call) {
        auto handle = [this, peer = call.peer](records::UsersChange asked) { return change(std::move(asked), peer); };
        return proto::answer_call(proto::kChangeUsersMethod, std::move(handle), std::move(call));
    });
    if (follower_ == nullptr) co_return ok();
    MR_CO_TRY_VOID(co_await follower_->load());
    gate_.spawn(runtime_.executor, [this] { return tidy(); });
    co_return ok();
}

void UserService::stop() {
    gate_.shut();
    if (follower_ != nullptr) follower_->changed().notify_all();
}

Task<Result<records::UserList>> UserService::list(records::UsersRequest request) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    if (follower_ == nullptr) co_return without_security();
    MR_CO_TRY_VOID(co_await follower_->load());
    const Stored& now = follower_->stored();
    const auth::Users& file = *follower_->directory().file();
    std::map<std::string_view, const auth::User*> all;
    const auto add = [&](const auth::Users& users) {
        const auth::Users::ByName& by_name = users.all();
        const auto range = request.name().empty() ? std::pair{by_name.upper_bound(request.after()), by_name.end()}
                                                  : by_name.equal_range(request.name());
        for (auto one = range.first; one != range.second; ++one) all.emplace(one->first, one->second.get());
    };
    add(file);
    for (const Stored::Bucket& bucket : now.buckets) add(*bucket.users);

    records::UserList list;
    list.set_is_suspended(now.is_suspended());
    list.set_changed_ms(now.record.changed_ms());
    list.set_damage(now.damage());
    std::size_t bytes = 0;
    for (const auto& [name, user] : all) {
        list.set_has_more(bytes > kListBytesMax);
        if (list.has_more()) break;
        records::UserList::User& one = *list.add_users();
        one.set_line(user->public_line());
        one.set_in_file(file.all().contains(name));
        one.set_is_stored(now.find(user->name) != nullptr);
        one.set_rounds(user->password ? user->password->rounds : 0);
        one.set_has_old_password(user->old_password.has_value());
        one.set_has_scram(!user->scram.empty());
        bytes += one.ByteSizeLong();
    }
    co_return list;
}

Task<Result<records::NoFields>> UserService::change(records::UsersChange request, std::string peer) {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    if (follower_ == nullptr) co_return without_security();
    if (!streams_.allows(kStoredUsers)) {
        co_return refusal(
            "older nodes would ignore stored users. Upgrade all nodes and run 'millrace cluster finish-upgrade', or "
            "edit the users file with --users-file");
    }
    std::vector<Edit> edits;
    for (const records::UserChange& asked : request.users()) {
        MR_CO_TRY(Edit edit, Edit::parse(asked));
        if (edit.has_secret() && !options_.has_tls && !is_loopback_peer(peer))
            co_return refusal("without TLS, the server takes passwords and keys only from its own machine");
        if (edit.password.sets()) {
            const std::uint32_t usual = options_.hash_rounds != 0 ? options_.hash_rounds : auth::kDefaultHashRounds;
            const auto hash = [&edit, rounds = request.dry_run() ? 1 : usual] {
                return auth::PasswordHash::of(edit.password.password, rounds);
            };
            const Permits::Permit turn = co_await hashing_.take();
            edit.password.hash = co_await run_blocking(runtime_.blocking, hash);
        } else if (!edit.password.password.empty()) {
            MR_CO_TRY_VOID(co_await follower_->load());
            const auto user = follower_->stored().find(edit.user.name);
            const auto compare = [&] { return user && has_password(*user, edit.password.password); };
            const Permits::Permit turn = co_await hashing_.take();
            const bool is_same = co_await run_blocking(runtime_.blocking, compare);
            if (!is_same)
                co_return Error{ErrorCode::kAlreadyExists, "user " + edit.user.name + " has another password"};
        }
        edits.push_back(std::move(edit));
    }
    Plan plan_edits = [&](const Stored& now) { return plan(now, edits, request.discard()); };
    MR_CO_TRY(const metadata::ChangeId stored, co_await commit(request, std::move(plan_edits)));
    if (!request.dry_run()) MR_CO_TRY_VOID(co_await wait_for_nodes(stored));
    co_return records::NoFields{};
}

Result<Buckets> UserService::plan(const Stored& now, const std::vector<Edit>& edits, bool discards) const {
    Buckets changed;
    for (std::size_t index = 0; index < now.buckets.size(); ++index) {
        if (now.buckets[index].damage.empty()) continue;
        // This node's key may be the wrong one, and then the others could not read what it stores.
        if (!discards) return refusal(now.buckets[index].damage);
        changed[index];
    }
    const auth::Users& file = *follower_->directory().file();
    bool loses_administrator = false;
    for (const Edit& edit : edits) {
        const std::string& name = edit.user.name;
        if (edit.asked.action() != records::UserChange::IMPORT && file.all().contains(name)) {
            return refusal(
                "user " + name + " is in the server's users file. Edit it there with --secrets-dir or " +
                "--users-file" +
                (name == auth::kFirstUser ? "" : ", or move the file's users with 'millrace user import FILE'"));
        }
        auth::Users::ByName& users = contents_of(changed, now, name);
        const std::shared_ptr<const auth::User> before = users.contains(name) ? users.at(name) : nullptr;
        MR_TRY(const std::optional<auth::User> after, edit.apply(before.get()));
        loses_administrator = loses_administrator || (before && before->is_administrator());
        users.erase(name);
        if (!after) continue;
        // A line beyond the parser's limits would make its whole bucket unreadable.
        MR_TRY(auth::User checked, auth::parse_user_line(after->to_line()));
        users[name] = std::make_shared<const auth::User>(std::move(checked));
    }
    if (!loses_administrator || has_administrator(file.all())) return changed;
    for (std::size_t index = 0; index < now.buckets.size(); ++index)
        if (has_administrator(changed.contains(index) ? changed[index] : now.buckets[index].users->all()))
            return changed;
    return refusal("no administrator would be left; first make another with 'millrace user grant NAME --admin'");
}

// Each change sets the record at the version that it has read, so it has seen all buckets as they are.
Task<Result<metadata::ChangeId>> UserService::commit(const records::UsersChange& request, Plan plan) {
    const Permits::Permit turn = co_await committing_.take();
    for (const Deadline deadline = Deadline::after(runtime_.clock, kCommitTime);;) {
        // Kafka's requests have no ticket, but must outdate those of earlier calls too.
        proto::Ticket ticket = request.ticket();
        if (ticket == 0 && !request.dry_run()) {
            MR_CO_TRY(ticket, co_await streams_.new_ticket());
        }
        MR_CO_TRY_VOID(co_await follower_->load());
        if (cluster_.leads) MR_CO_TRY_VOID(co_await check_keys(request.discard()));
        const Stored& now = follower_->stored();
        records::UsersRecord record = now.record;
        if (now.stat) proto::drop_foreign_tickets(*record.mutable_tickets(), now.stat->changed.number());
        if (!MR_MUTANT("users.change_ignores_tickets")) {
            MR_CO_TRY(const bool is_repeat, proto::is_repeat(record.tickets(), request.ticket()));
            if (is_repeat) co_return now.stat->changed;
        }
        MR_CO_TRY(const Buckets changed, plan(now));

        proto::note_ticket(*record.mutable_tickets(), ticket);
        record.set_version(1);
        record.set_in_force(!now.is_suspended() || request.resume());
        // `user resume` shows the age of what a restore has brought back.
        if (record.in_force()) record.set_changed_ms(runtime_.clock.wall_now().time_since_epoch().count());
        std::vector<metadata::Operation> operations;
        const auto put = [&operations](std::string path, std::string value, const std::optional<metadata::Stat>& old) {
            if (old)
                operations.emplace_back(metadata::Set{std::move(path), std::move(value), old->version});
            else
                operations.emplace_back(metadata::Create{std::move(path), std::move(value)});
        };
        put(std::string{store::kUsers}, record.SerializeAsString(), now.stat);
        for (const auto& [index, users] : changed) {
            std::string text;
            for (const auto& [name, user] : users) text += user->to_line() + "\n";
            if (text.size() > kBucketBytesMax)
                co_return refusal("the stored users have reached their limit of 256 KiB in one of 64 buckets");
            put(bucket_path(index), follower_->directory().keys().seal(bucket_path(index), text),
                now.buckets[index].stat);
        }
        if (request.dry_run()) co_return metadata::ChangeId{};
        // A full disk must not keep an operator from removing a user.
        const Result<metadata::ChangeId> written = co_await nodes_.multi(std::move(operations), Purpose::kMakesRoom);
        if (written) co_return written;
        const Error& error = written.error();
        if (!error.is(ErrorCode::kVersionMismatch) && !error.is(ErrorCode::kAlreadyExists)) co_return written;
        if (deadline.passed(runtime_.clock) || gate_.closed())
            co_return Error{ErrorCode::kUnavailable, "other changes of users keep coming first; try again"};
    }
}

Task<Result<void>> UserService::check_keys(bool discards) {
    MR_CO_TRY(const auto reports, co_await read_reports(nodes_.unsettled()));
    const std::string first = follower_->directory().keys().ids().at(0);
    for (const auto& [node, report] : reports) {
        if (report.key_ids.find(first) == std::string::npos)
            co_return refusal("node " + node + " lacks the first key of users.key; give all nodes the same file");
        if (discards && report.obeys != 0 && !follower_->stored().damage().empty())
            co_return refusal("node " + node + " can read all stored users; copy its users.key to the other nodes");
    }
    co_return ok();
}

Task<Result<void>> UserService::wait_for_nodes(metadata::ChangeId change) {
    if (MR_MUTANT("users.reply_before_the_nodes_obey")) co_return ok();
    Result<void> loaded = co_await follower_->load();
    if (!cluster_.leads) co_return loaded ? ok() : std::move(loaded).error().with_unknown_fate();
    const Deadline deadline = Deadline::after(runtime_.clock, cluster_.session_timeout + kBeyondSession);
    for (Backoff backoff{std::chrono::milliseconds{2}, std::chrono::milliseconds{200}};;) {
        const auto reports = co_await read_reports(nodes_.unsettled());
        // The client repeats the call with its ticket, perhaps at another controller, which then waits.
        if (!reports || gate_.closed())
            co_return Error{ErrorCode::kUnavailable, "the change is stored, but not confirmed yet", Fate::kUnknown};
        std::vector<std::string> silent;
        for (const auto& [node, report] : *reports)
            if (report.obeys < change.number()) silent.push_back(node);
        if (silent.empty()) co_return ok();
        if (deadline.passed(runtime_.clock)) {
            co_return Error{ErrorCode::kFailedPrecondition,
                            "the change is stored, but not in force on " + plural(silent.size(), "node") + " " +
                                join(silent, ", ") + ". See /health there",
                            Fate::kUnknown};
        }
        co_await sleep_for(runtime_.clock, backoff.next());
    }
}

// If a user is stored and an edit then gives it another line in the file, deleting that line must not bring back an
// older password. A node's file at its start may be the outdated one instead, so in a cluster only edits count.
Task<void> UserService::tidy() {
    const auth::Directory& directory = follower_->directory();
    std::shared_ptr<const auth::Users> seen = cluster_.leads ? directory.file() : std::make_shared<const auth::Users>();
    const records::UsersChange no_request;
    std::string logged;
    while (!gate_.closed()) {
        const std::shared_ptr<const auth::Users> file = directory.file();
        const auto differs = [](const auto& one, const auto& other) {
            return !one || one->to_line() != other->to_line();
        };
        const Plan find_work = [&](const Stored& now) -> Result<Buckets> {
            Buckets changed;
            for (auto one = file->all().begin(); file != seen && one != file->all().end(); ++one) {
                const auto& [name, user] = *one;
                const auto stored = now.find(name);
                if (stored && differs(stored, user) && differs(seen->find(name), user))
                    contents_of(changed, now, name).erase(name);
                // A write of the metadata has room for three full buckets.
                if (changed.size() == 3) break;
            }
            // The nodes get a new key one after the other, so only one of them decides which is the first.
            const auto old = std::ranges::find_if(now.buckets, &Stored::Bucket::has_old_seal);
            if (changed.empty() && old != now.buckets.end() && (!cluster_.leads || cluster_.leads()))
                changed[static_cast<std::size_t>(old - now.buckets.begin())] = old->users->all();
            return changed;
        };
        if (find_work(follower_->stored()).value().empty()) {
            seen = file;
        } else {
            const Result<metadata::ChangeId> written = co_await commit(no_request, find_work);
            const std::string reason = written ? "" : written.error().detail();
            if (std::exchange(logged, reason) != reason && !written)
                MR_LOG_WARN("the stored users cannot be updated yet", {"reason", reason});
            if (written) (void)co_await follower_->load();
            if (written || gate_.closed()) continue;
        }
        co_await follower_->changed().wait_until(runtime_.clock, runtime_.clock.now() + kTidyEvery);
    }
}

}  // namespace millrace::controller::users
