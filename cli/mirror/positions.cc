// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/positions.h"

#include <algorithm>

#include "client/control/call_into.h"
#include "client/group/bookmarking.h"
#include "client/group/calls.h"
#include "client/group/codec.h"
#include "client/group/config.h"
#include "client/group/group_admin.h"
#include "client/group/replica.h"
#include "client/group/worker_marks.h"
#include "common/runtime/at_once.h"
#include "common/runtime/mutant.h"
#include "proto/records/bookmarks.pb.h"

namespace millrace::mirror {

namespace {

namespace groups = client::group;

// A visit reads a group's whole log on a connection of its own.
constexpr std::size_t kVisitsPerRefresh = 50;
constexpr std::size_t kVisitsAtOnce = 8;
constexpr std::size_t kTailsAtOnce = 16;
// A slower instance may overwrite a stored position with an older one.
constexpr std::chrono::seconds kTrustStoredFor{30};

StreamName state_stream(const std::string& scope, const std::string& group) {
    return {scope, std::string{groups::kStateStreamPrefix} + group};
}

// Unlike a Replica, this writes nothing to an empty log. It returns no state then.
Task<Result<std::optional<groups::State>>> replay_group(client::StateLog& log) {
    MR_CO_TRY(const std::vector<client::StateRecord> records, co_await log.fetch());
    if (!log.initialized()) co_return std::optional<groups::State>{};
    groups::State state;
    for (const client::StateRecord& record : records) {
        for (const Bytes& part : record.parts) {
            MR_CO_TRY(const groups::Update update, groups::decode_update(part));
            MR_CO_TRY_VOID(groups::apply_update(state, update));
        }
    }
    co_return std::optional{std::move(state)};
}

// Workers commit to their key ranges, and leave the offsets in the group's log behind. Returns a state at the position
// of the key range that lags most.
Task<Result<groups::State>> state_of_workers(client::ClientCore& source, GroupName group, groups::Config config) {
    groups::GroupAdmin admin{source};
    MR_CO_TRY(const GroupDescription described, co_await admin.describe(std::move(group)));
    for (const GroupDescription::Stream& one : described.streams)
        config.from[one.position.stream] = one.position.offsets;
    MR_CO_TRY(const groups::Update first, co_await groups::first_state(source, std::move(config)));
    groups::State state;
    MR_CO_TRY_VOID(groups::apply_update(state, first));
    co_return state;
}

StreamName in_target(const Patterns& patterns, const StreamName& stream) { return patterns.copy_of(stream); }
groups::Segment in_target(const Patterns& patterns, const groups::Segment& segment) {
    return {segment.id, patterns.copy_of(segment.stream)};
}
template <class Key, class Value>
void rename_keys(const Patterns& patterns, std::map<Key, Value>& map) {
    for (auto& [key, value] : std::exchange(map, {})) map.emplace(in_target(patterns, key), std::move(value));
}

void raise_to(const records::Bookmark& bookmark, std::map<StreamName, Offsets>& cuts) {
    for (const records::BookmarkPosition& position : bookmark.positions()) {
        Offsets& cut = cuts[{position.scope(), position.stream()}];
        for (int i = 0; i < std::min(position.segments_size(), position.offsets_size()); ++i) {
            std::int64_t& offset = cut[SegmentId{position.segments(i)}];
            offset = std::max(offset, position.offsets(i));
        }
    }
}

std::map<StreamName, std::uint32_t> histories_in(const records::Bookmark& bookmark) {
    std::map<StreamName, std::uint32_t> histories;
    for (const records::BookmarkPosition& position : bookmark.positions()) {
        if (position.has_history()) histories[{position.scope(), position.stream()}] = position.history();
    }
    return histories;
}

}  // namespace

Task<Result<void>> Positions::copy_some(Listing source) {
    MR_CO_TRY_VOID(co_await store_waiting());
    MR_CO_TRY_VOID(co_await measure_tails());
    MR_CO_TRY_VOID(co_await store_waiting());
    co_return co_await copy(std::move(source), nullptr);
}

Task<Result<void>> Positions::measure_tails() {
    const MonotonicTime began = sides_.now();
    const auto is_pending = [](const auto& one) { return one.second.read || one.second.waiting; };
    if (tails_ || began < tails_due_ || std::ranges::none_of(known_, is_pending)) co_return ok();
    Cuts tails;
    std::vector<StreamName> streams;
    for (const auto& [from, copy] : copies_) streams.push_back(from);
    const auto measure = [&](StreamName from) -> Task<Result<void>> {
        MR_CO_TRY(std::optional<Offsets> tail, co_await copies_.at(from).source_tail());
        if (tail) tails[from] = std::move(*tail);
        co_return ok();
    };
    const Result<void> measured = co_await for_each_at_once(std::move(streams), measure, kTailsAtOnce);
    // Very many streams take no more than a third of the time.
    tails_due_ = began + 3 * std::min<std::chrono::nanoseconds>(sides_.now() - began, kTrustStoredFor);
    if (!measured && measured.error().is(ErrorCode::kClosed)) co_return measured;
    if (!measured && !is_final(measured.error())) co_return ok();
    const std::string trouble = measured ? "" : kPositionsWait + measured.error().detail();
    if (std::exchange(tails_trouble_, trouble) != trouble && !measured) sides_.context.say(trouble);
    if (!measured) co_return ok();
    tails_ = std::move(tails);
    for (auto& [owner, known] : known_) {
        if (known.read) known.waiting = std::exchange(known.read, std::nullopt);
    }
    co_return ok();
}

Task<Result<void>> Positions::store_waiting() {
    // The next measurement finds out whether a copy that has ended still matters.
    if (tails_ && std::ranges::any_of(*tails_, [this](const auto& one) { return !copies_.at(one.first).is_running(); }))
        tails_.reset();
    const auto is_passed = [this](const auto& one) { return copies_.at(one.first).has_passed(one.second); };
    if (!tails_ || !std::ranges::all_of(*tails_, is_passed)) co_return ok();
    tails_.reset();
    std::vector<Owner> owners;
    for (const auto& [owner, known] : known_) {
        if (known.waiting) owners.push_back(owner);
    }
    const auto store_one = [this](Owner owner) -> Task<Result<void>> {
        Known& known = known_.at(owner);
        Position position = *std::exchange(known.waiting, std::nullopt);
        if (known.read == position) known.read.reset();
        if (!is_held(position)) co_return ok();
        Result<void> stored = co_await store(owner, std::move(position), known);
        co_return judge(owner, known, std::move(stored), nullptr);
    };
    co_return co_await for_each_at_once(std::move(owners), store_one, kVisitsAtOnce);
}

Task<Result<void>> Positions::copy(Listing source, Account* account) {
    const bool all = account != nullptr;
    MR_CO_TRY_VOID(co_await list(std::move(source)));
    std::vector<std::pair<const Owner, Known>*> owners;
    for (auto& one : known_) owners.push_back(&one);
    const auto work = [&](std::size_t) -> Task<Result<void>> {
        auto& [owner, known] = *owners[turn_++ % owners.size()];
        Result<void> done = co_await visit(owner, known, all);
        co_return judge(owner, known, std::move(done), account);
    };
    const std::size_t count = all ? owners.size() : std::min(owners.size(), kVisitsPerRefresh);
    co_return co_await for_each_at_once(sides_.runtime.executor, count, work, kVisitsAtOnce);
}

Result<void> Positions::judge(const Owner& owner, Known& known, Result<void> done, Account* account) {
    const bool all = account != nullptr;
    const std::string title = (owner.is_group ? "reader group " : "bookmark ") + owner.scope + "/" + owner.name;
    if (done && all && known.reads_copies) account->copied.insert("the " + title);
    if (done || done.error().is(ErrorCode::kClosed)) return done;
    if (!is_final(done.error()) && !done.error().is(ErrorCode::kCorrupt)) return all ? done : ok();
    const std::string sentence = title + " is not copied: " + done.error().detail();
    if (all) {
        account->lacking.emplace(Lack::kGroups, sentence);
    } else if (std::exchange(known.reported, sentence) != sentence) {
        sides_.context.say(sentence);
    }
    return ok();
}

Task<Result<void>> Positions::list(Listing source) {
    std::map<Owner, std::optional<Position>> listed;
    committed_.clear();
    for (const auto& [scope, names] : source) {
        for (const std::string& name : names) {
            if (name.starts_with(groups::kStateStreamPrefix))
                listed[{scope, name.substr(groups::kStateStreamPrefix.size()), true}];
        }
        records::BookmarksRequest request;
        request.set_scope(scope);
        do {
            const auto page = co_await client::ask(sides_.source.controller, proto::kListBookmarksMethod, request);
            // Pravega has no bookmarks.
            if (!page && is_final(page.error()) && !page.error().is(ErrorCode::kClosed)) break;
            if (!page) co_return Error{page.error()}.while_doing("the source");
            for (const records::Bookmark& one : page->bookmarks()) {
                if (one.has_reader()) {
                    raise_to(one, committed_[{one.reader().group_id(), one.reader().generation()}]);
                    continue;
                }
                Position& position = listed[{scope, one.name(), false}].emplace(Position{});
                raise_to(one, position.cuts);
                position.histories = histories_in(one);
            }
            request.set_token(page->token());
        } while (!request.token().empty());
    }
    std::erase_if(known_, [&](const auto& one) { return !listed.contains(one.first); });
    for (auto& [owner, bookmark] : listed) known_[owner].bookmark = std::move(bookmark);
    co_return ok();
}

Task<Result<void>> Positions::visit(Owner owner, Known& known, bool is_last) {
    std::optional<Position> fresh = known.bookmark;
    known.reads_copies = false;
    known.read.reset();
    if (owner.is_group) {
        MR_CO_TRY(fresh, co_await read_group(owner));
    }
    if (!fresh) co_return ok();
    const auto is_followed = [this](const auto& one) {
        return copies_.contains(one.first) && copies_.at(one.first).is_running();
    };
    if (std::ranges::none_of(fresh->cuts, is_followed)) co_return ok();
    if (const auto other = std::ranges::find_if_not(fresh->cuts, is_followed); other != fresh->cuts.end()) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "it also reads " + other->first.to_string() + ", which the mirror does not follow"};
    }
    known.reads_copies = true;
    if (sides_.context.is_dry_run) co_return ok();
    if (is_last && !is_held(*fresh))
        co_return Error{ErrorCode::kFailedPrecondition, "its position lies beyond the end of its streams"};
    const bool is_stored = !is_last && known.stored == fresh && sides_.now() < known.stored_at + kTrustStoredFor;
    const bool hurries =
        MR_MUTANT("mirror.positions_run_ahead") || (MR_MUTANT("mirror.positions_before_output") && is_held(*fresh));
    if (is_last || is_stored) known.waiting.reset();
    if (is_stored) co_return ok();
    // Before the last visit, the copies have caught up with writers that have stopped.
    if (is_last || hurries) co_return co_await store(std::move(owner), std::move(*fresh), known);
    known.read = std::move(fresh);
    co_return ok();
}

// Returns the position at which the group would go on if all its readers died now.
Task<Result<std::optional<Positions::Position>>> Positions::read_group(Owner group) {
    client::StateLog log{sides_.source, state_stream(group.scope, group.name)};
    const Result<std::optional<groups::State>> read = co_await replay_group(log);
    co_await log.close();
    const bool is_gone = !read && (read.error().is(ErrorCode::kNotFound) || read.error().is(ErrorCode::kSealed));
    if (is_gone || (read && !*read)) co_return std::optional<Position>{};
    if (!read) co_return read.error();
    const groups::State& logged = **read;
    groups::State state = logged;
    if (groups::has_ranges(logged)) {
        MR_CO_TRY(state, co_await state_of_workers(sides_.source, {group.scope, group.name}, logged.config));
    }

    Position position;
    groups::State& kept = position.group.emplace();
    kept.config = logged.config;
    kept.future = state.future;
    kept.unassigned = state.active();
    kept.ends = state.ends;
    groups::Updates marks;
    groups::keep_mark(logged, marks);
    for (const groups::Update& mark : marks) MR_CO_TRY_VOID(groups::apply_update(kept, mark));
    // A mirror copies no table. With these marks, workers find that out, and wait for a reset.
    for (const auto& [name, distance] : logged.distances) {
        if (name.starts_with("#state") || name.starts_with("#ranges")) kept.distances[name] = distance;
    }
    Cuts& committed = committed_[{std::string{as_text(state.config.id)}, state.config.generation}];
    for (const auto& [stream, from] : state.config.from) position.cuts[stream];
    for (auto& [segment, offset] : kept.unassigned) {
        const Offsets& later = committed[segment.stream];
        if (offset >= 0 && later.contains(segment.id)) offset = std::max(offset, later.at(segment.id));
        position.cuts[segment.stream][segment.id] = offset;
        kept.ranges[segment] = state.range_of(segment);
    }
    for (const auto& [segment, predecessors] : kept.future) {
        position.cuts[segment.stream][segment.id] = -1;
        kept.ranges[segment] = state.range_of(segment);
    }
    co_return std::optional{std::move(position)};
}

bool Positions::is_held(const Position& position) const {
    return std::ranges::all_of(position.cuts,
                               [this](const auto& one) { return copies_.at(one.first).holds(one.second); });
}

Task<Result<void>> Positions::store(Owner owner, Position position, Known& known) {
    if (!patterns_.into().empty()) {
        for (const auto& [other, its] : known_) {
            if (!its.stored || other == owner || other.name != owner.name || other.is_group != owner.is_group) continue;
            co_return Error{ErrorCode::kAlreadyExists, "on the target it would replace " + other.scope + "/" +
                                                           other.name + ". Mirror the two scopes into different ones"};
        }
    }
    // Another instance may have finished the copies, and then their readers own the positions.
    for (const auto& [stream, cut] : position.cuts) {
        MR_CO_TRY(const records::Copy copy,
                  co_await describe_copy(sides_.target.controller, patterns_.copy_of(stream)));
        if (copy.finished()) co_return ok();
    }
    owner.scope = patterns_.scope_of_copy(owner.scope);
    if (position.group) {
        MR_CO_TRY_VOID(co_await store_group(std::move(owner), *position.group));
    } else {
        MR_CO_TRY_VOID(co_await store_bookmark(std::move(owner), position, known));
    }
    known.stored = std::move(position);
    known.stored_at = sides_.now();
    known.reported.clear();
    co_return ok();
}

// The position goes into the group's state alone. Pravega's client refuses a group whose configuration differs from the
// one that its program asks for.
Task<Result<void>> Positions::store_group(Owner group, groups::State state) {
    client::ControllerClient& target = sides_.target.controller;
    const GroupName name{group.scope, group.name};
    groups::Config& config = state.config;
    for (auto* cuts : {&config.from, &config.until}) rename_keys(patterns_, *cuts);
    for (auto* offsets : {&state.unassigned, &state.ends}) rename_keys(patterns_, *offsets);
    rename_keys(patterns_, state.future);
    rename_keys(patterns_, state.ranges);
    state.last_read = state.unassigned;

    config.generation = 0;
    Result<groups::Config> found = co_await groups::fetch_config(target, name);
    if (!found && found.error().is(ErrorCode::kNotFound))
        found = co_await groups::create_group(target, name, config, true);
    if (!found) co_return found.error();
    for (const auto& [stream, from] : found->from) {
        if (config.from.contains(stream)) continue;
        const Result<records::Copy> copy = co_await describe_copy(target, stream);
        if (!copy && !copy.error().is(ErrorCode::kNotFound)) co_return copy.error();
        if (copy && copy->finished()) {
            co_return Error{ErrorCode::kAlreadyExists, "the target's group of this name reads " + stream.to_string() +
                                                           ", which is no mirror stream"};
        }
    }
    config.id = found->id;
    config.generation = found->generation;

    client::StateLog log{sides_.target, state_stream(group.scope, group.name)};
    const auto write = [&]() -> Task<Result<bool>> {
        MR_CO_TRY(const auto present, co_await replay_group(log));
        if (present && !present->assigned.empty()) {
            co_return Error{ErrorCode::kAlreadyExists,
                            "the target's group of this name has readers. Stop them, and delete that group"};
        }
        groups::Config same = config;
        // The controller lists an end for each stream, and a state only for those that have one.
        for (auto* until : {&same.until, &found->until})
            std::erase_if(*until, [](const auto& one) { return one.second.empty(); });
        if (same != *found) {
            MR_CO_TRY(const bool updated, co_await groups::update_config(target, name, config));
            if (!updated) co_return false;
            ++config.generation;
        }
        if (present && present->config.generation == config.generation && present->unassigned == state.unassigned &&
            present->future == state.future && present->distances == state.distances) {
            co_return true;
        }
        // first_state() explains the choice. A Start cannot hold a mark either.
        Bytes snapshot = state.future.empty() && state.distances.empty()
                             ? groups::encode_update(groups::Start{config, state.unassigned, state.ranges, state.ends})
                             : groups::encode_update(state);
        if (present) co_return co_await log.compact(std::move(snapshot));
        co_return co_await log.initialize(std::move(snapshot));
    };
    const Result<bool> written = co_await write();
    co_await log.close();
    if (!written) co_return written.error();
    if (*written) co_return ok();
    co_return Error{ErrorCode::kVersionMismatch, "another program has changed reader group " + name.to_string()};
}

Task<Result<void>> Positions::store_bookmark(Owner bookmark, Position wanted, Known& known) {
    client::ControllerClient& target = sides_.target.controller;
    rename_keys(patterns_, wanted.cuts);
    rename_keys(patterns_, wanted.histories);
    const Cuts& cuts = wanted.cuts;
    records::BookmarkRequest request;
    request.set_scope(bookmark.scope);
    request.set_name(bookmark.name);
    const auto found = co_await client::ask(target, proto::kDescribeBookmarkMethod, request);
    if (!found && !found.error().is(ErrorCode::kNotFound)) co_return found.error();
    Cuts present;
    if (found) raise_to(*found, present);
    if (present == cuts) co_return ok();
    for (const auto& [stream, cut] : present) {
        if (cuts.contains(stream)) continue;
        co_return Error{ErrorCode::kAlreadyExists,
                        "the target's bookmark of this name has a position in " + stream.to_string() + ". Delete it"};
    }

    for (const auto& [stream, cut] : cuts) {
        records::BookmarkPosition& position = *request.add_positions();
        position.set_scope(stream.scope);
        position.set_stream(stream.stream);
        if (wanted.histories.contains(stream)) position.set_history(wanted.histories.at(stream));
        for (const auto& [id, offset] : cut) {
            position.add_segments(id.value);
            position.add_offsets(offset);
        }
    }
    // The program that goes on here after a failover becomes the owner.
    request.set_for_others(true);
    // Each open has a line in the target's audit log, so the mirror opens only when it holds no current version.
    for (;;) {
        const std::string version = std::exchange(known.version, {});
        const bool opens = version.empty() || !request.mutable_version()->ParseFromString(version);
        if (opens) {
            request.set_request(sides_.runtime.random.next() | 1);
            MR_CO_TRY(const auto opened, co_await client::ask(target, proto::kOpenBookmarkMethod, request));
            *request.mutable_version() = opened.version();
        }
        MR_CO_TRY(const auto done, co_await client::ask(target, proto::kCommitBookmarkMethod, request));
        if (done.outcome() == records::BookmarkReply::OK) {
            known.version = done.version().SerializeAsString();
            co_return ok();
        }
        if (opens) co_return Error{ErrorCode::kVersionMismatch, done.reason()};
    }
}

}  // namespace millrace::mirror
