// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/streams.h"

#include "cli/mirror/copy_calls.h"
#include "cli/mirror/left_behind.h"
#include "cli/mirror/positions.h"
#include "cli/mirror/stream_copy.h"
#include "common/runtime/at_once.h"

namespace millrace::mirror {

namespace {

// A check costs five calls, so a refresh checks only this many streams. The others have their turn later.
constexpr std::size_t kChecksPerRefresh = 50;
constexpr std::size_t kChecksAtOnce = 16;

class Streams final : public Source {
public:
    Streams(client::ClientCore& source, Patterns patterns, Context context)
        : sides_{source, std::move(context)}, patterns_{std::move(patterns)} {}

    Task<Result<void>> refresh() override {
        const std::size_t known = in_turn_.size();
        MR_CO_TRY(const Listing listing, co_await start_new_matches());
        if (!has_started_) {
            MR_CO_TRY_VOID(co_await start_orphans());
            has_started_ = true;
            if (copies_.empty()) sides_.context.say("no stream of the source matches yet");
        }
        if (sides_.context.is_dry_run)
            co_return co_await for_each_at_once(
                in_turn_, [](StreamCopy* copy) { return copy->preview(); }, kChecksAtOnce);
        const auto check = [&](std::size_t) -> Task<Result<void>> {
            co_await in_turn_[turn_++ % known]->check();
            co_return ok();
        };
        MR_CO_TRY_VOID(co_await for_each_at_once(sides_.runtime.executor, std::min(known, kChecksPerRefresh), check,
                                                 kChecksAtOnce));
        co_return co_await positions_.copy_some(listing);
    }

    Task<Result<bool>> is_caught_up() override {
        bool all = true;
        const auto ask = [&](StreamCopy* copy) -> Task<Result<void>> {
            MR_CO_TRY(const bool caught_up, co_await copy->is_caught_up());
            all = all && caught_up;
            co_return ok();
        };
        MR_CO_TRY_VOID(co_await for_each_at_once(in_turn_, ask, kChecksAtOnce));
        co_return all;
    }

    Task<Result<void>> account(Account& account) override {
        if (progress().empty())
            co_return Error{ErrorCode::kNotFound, "no stream matches. Check --streams, and copy topics with --topics"};
        MR_CO_TRY(const Listing listing, co_await list_scopes_of(sides_.source.controller, patterns_));
        LeftBehind left{sides_.source, sides_.context, patterns_, account};
        for (const auto& [scope, names] : listing) MR_CO_TRY_VOID(co_await left.add_scope(scope, names));
        for (const auto& [from, copy] : copies_) {
            if (copy.is_running()) account.copied.insert("the stream " + from.to_string());
            if (leaves_out(from, copy)) MR_CO_TRY_VOID(co_await left.add_topic(from, on_topic(from)));
        }
        account.remarks.insert("a mirror copies no watermarks or open transactions");
        co_return co_await positions_.copy_all(listing, account);
    }

    Task<Result<void>> finish() override {
        co_return co_await for_each_at_once(in_turn_, [](StreamCopy* copy) { return copy->finish(); }, kChecksAtOnce);
    }

    std::vector<Progress> progress() const override {
        std::vector<Progress> all;
        for (const auto& [from, copy] : copies_) {
            if (!leaves_out(from, copy)) all.push_back(copy.progress());
        }
        return all;
    }

    Task<void> close() override {
        for (StreamCopy* copy : in_turn_) copy->stop();
        co_await sides_.close();
    }

private:
    // A wildcard means the streams of a scope, and another mirror copies its topics.
    bool leaves_out(const StreamName& from, const StreamCopy& copy) const {
        return copy.met_topic() && !patterns_.names(from);
    }
    static std::string on_topic(const StreamName& from) {
        return from.to_string() + " is a topic, so --streams leaves it out. Copy it with --topics";
    }

    Task<Result<Listing>> start_new_matches() {
        Result<Listing> listing = co_await list_scopes_of(sides_.source.controller, patterns_);
        // The command's advice for a failed login concerns the target.
        if (!listing && listing.error().is(ErrorCode::kUnauthenticated))
            listing = Error{ErrorCode::kPermissionDenied, listing.error().detail() + ". Check --from-profile"};
        if (!listing) co_return std::move(listing).error().while_doing("the source");
        for (const auto& [scope, names] : *listing) {
            for (const std::string& name : names) start({scope, name});
        }
        co_return listing;
    }

    // A copy whose source went while no mirror ran must be reported too.
    Task<Result<void>> start_orphans() {
        client::ControllerClient& target = sides_.target.controller;
        Result<std::vector<StreamName>> streams = co_await list_possible_copies(target, patterns_);
        if (!streams) co_return std::move(streams).error().while_doing("the target");
        std::set<StreamName> followed;
        for (const auto& [from, copy] : copies_) followed.insert(patterns_.copy_of(from));
        const auto look = [&](StreamName stream) -> Task<Result<void>> {
            if (followed.contains(stream)) co_return ok();
            const Result<records::Copy> copy = co_await describe_copy(target, stream);
            if (!copy) co_return is_final(copy.error()) ? ok() : copy.error();
            const Result<StreamName> from = StreamName::parse(copy->source());
            if (from && !copy->finished() && copy->topic().empty() && patterns_.copy_of(*from) == stream) start(*from);
            co_return ok();
        };
        co_return co_await for_each_at_once(std::move(*streams), look, kChecksAtOnce);
    }

    void start(const StreamName& from) {
        if (!patterns_.has_stream(from)) return;
        const auto [added, is_new] = copies_.try_emplace(from, sides_, from, patterns_.copy_of(from));
        if (!is_new) return;
        in_turn_.push_back(&added->second);
        if (sides_.context.is_dry_run) return;
        sides_.gate.spawn(sides_.runtime.executor, [this, from, copy = &added->second]() -> Task<void> {
            co_await copy->run();
            if (leaves_out(from, *copy) && !sides_.context.finishes) sides_.context.say(on_topic(from));
        });
    }

    Sides sides_;
    const Patterns patterns_;
    std::map<StreamName, StreamCopy> copies_;  // by the source's name
    std::vector<StreamCopy*> in_turn_;
    std::size_t turn_ = 0;
    Positions positions_{sides_, patterns_, copies_};
    bool has_started_ = false;
};

}  // namespace

std::unique_ptr<Source> make_streams(client::ClientCore& source, Patterns patterns, Context context) {
    return std::make_unique<Streams>(source, std::move(patterns), std::move(context));
}

}  // namespace millrace::mirror
