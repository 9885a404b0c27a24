// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/registry/registry_source.h"

#include <algorithm>

#include "client/control/call_into.h"
#include "common/runtime/at_once.h"

namespace millrace::mirror {
namespace {

using records::SchemaReply;
using records::SchemaRequest;

constexpr std::chrono::seconds kSweepPauseMin{2};
constexpr std::size_t kSubjectsAtOnce = 4;
// Events without a schema may begin with a zero too. They must not flood the source with questions.
constexpr std::size_t kMissesMax = 16;
constexpr std::size_t kHurriedMax = 256;

SchemaRequest request_to(SchemaRequest::Action action, const std::string& scope, const std::string& subject = "") {
    SchemaRequest request;
    request.set_action(action);
    request.set_scope(scope);
    request.set_subject(subject);
    return request;
}

// A refusal becomes kInvalidArgument.
Task<Result<SchemaReply>> ask_target(client::ClientCore& target, SchemaRequest request) {
    MR_CO_TRY(SchemaReply reply, co_await client::ask(target.controller, proto::call_for(request), request));
    if (reply.refusal() != 0) co_return schema::invalid(join({reply.reasons().begin(), reply.reasons().end()}, "; "));
    co_return reply;
}

Task<Result<SchemaReply>> put_mode(client::ClientCore& target, const std::string& scope, schema::Mode mode) {
    SchemaRequest request = request_to(SchemaRequest::SET_MODE, scope);
    request.set_mode(mode);
    request.set_force(true);
    return ask_target(target, std::move(request));
}

std::string remove_mode_hint(const std::string& scope) {
    return "To copy into it, remove the mode with DELETE /registry/" + scope + "/mode";
}

// Fails unless the target has each version of the subject, with the source's id.
Task<Result<void>> check_imported(SourceRegistry& source, client::ClientCore& target, std::string scope,
                                  std::string subject) {
    SchemaRequest request = request_to(SchemaRequest::LIST_VERSIONS, scope, subject);
    request.set_deleted(true);
    const Result<SchemaReply> listed = co_await ask_target(target, std::move(request));
    if (!listed && !listed.error().is(ErrorCode::kInvalidArgument)) co_return listed.error();
    std::map<std::uint32_t, std::uint32_t> ids;
    if (listed) {
        for (const SchemaReply::Version& one : listed->versions()) ids[one.number()] = one.id();
    }
    MR_CO_TRY(const auto versions, co_await source.versions(subject));
    for (const auto& one : versions) {
        if (ids.contains(one.first)) {
            MR_CO_TRY(const SourceRegistry::Version version, co_await source.version(subject, one.first));
            if (version.id == ids.at(one.first)) continue;
        }
        co_return schema::invalid("the registry was finished earlier, and lacks version " + std::to_string(one.first) +
                                  " of " + schema::shown(subject) + ", so nothing was finished. " +
                                  remove_mode_hint(scope));
    }
    co_return ok();
}

}  // namespace

Task<Result<void>> finish_registry(client::ClientCore& target, std::string scope) {
    MR_CO_TRY(const SchemaReply now, co_await ask_target(target, request_to(SchemaRequest::GET_COMPATIBILITY, scope)));
    if (now.mode() == schema::kImport) MR_CO_TRY_VOID(co_await put_mode(target, scope, schema::kReadWrite));
    co_return ok();
}

RegistrySource::RegistrySource(Context context, RegistryAddress address, std::string scope,
                               std::function<bool(const std::string&)> wants_subject)
    : context_{std::move(context)},
      scope_{std::move(scope)},
      wants_subject_{std::move(wants_subject)},
      source_{clock(), std::move(address)},
      progress_{.name = scope_ + "/(schemas)", .behind_since = clock().now()} {}

void RegistrySource::say_once(const std::string& sentence) {
    if (said_.insert(sentence).second && !context_.finishes) context_.say(sentence);
}

Task<Result<void>> RegistrySource::begin() {
    // A wrong address must leave the target as it is.
    MR_CO_TRY(std::vector<std::string> subjects, co_await source_.subjects());
    const SchemaRequest question = request_to(SchemaRequest::GET_COMPATIBILITY, scope_);
    Result<SchemaReply> now = co_await ask_target(context_.target, question);
    if (!now && now.error().is(ErrorCode::kNotFound)) {
        if (context_.is_dry_run) co_return ok();
        MR_CO_TRY_VOID(co_await context_.target.controller.create_scope(scope_));
        now = co_await ask_target(context_.target, question);
    }
    MR_CO_TRY_VOID(now);
    // A mirror that restarts after the finish must not lock the registry again.
    if (now->mode() == schema::kNoMode) {
        if (!context_.is_dry_run) MR_CO_TRY_VOID(co_await put_mode(context_.target, scope_, schema::kImport));
    } else if (now->mode() != schema::kImport) {
        const bool is_finished = now->mode() == schema::kReadWrite && context_.finishes;
        if (is_finished) {
            std::erase_if(subjects, [this](const auto& one) { return one.starts_with(":.") || !wants_subject_(one); });
            const auto check = [this](const std::string& one) {
                return check_imported(source_, context_.target, scope_, one);
            };
            MR_CO_TRY_VOID(co_await for_each_at_once(std::move(subjects), check, kSubjectsAtOnce));
        }
        progress_.state = is_finished ? Progress::State::kFinished : Progress::State::kStopped;
        if (!is_finished) {
            progress_.trouble = "the registry's mode was set to " + schema::mode_name(now->mode()) +
                                ", by a user or by --finish. " + remove_mode_hint(scope_);
        }
    }
    co_return ok();
}

Task<Result<void>> RegistrySource::refresh() {
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    if (has_begun_) co_return ok();
    MR_CO_TRY_VOID(co_await begin());
    has_begun_ = true;
    if (context_.is_dry_run) co_return ok();
    gate_.spawn(context_.target.runtime.executor, [this] { return keep_sweeping(); });
    gate_.spawn(context_.target.runtime.executor, [this] { return serve_hurried(); });
    co_return ok();
}

Task<void> RegistrySource::keep_sweeping() {
    for (MonotonicTime next = clock().now(); !gate_.closed() && progress_.state == Progress::State::kCopying;) {
        if (clock().now() < next) {
            co_await changed_.wait_until(clock(), next);
            continue;
        }
        const MonotonicTime began = clock().now();
        (void)co_await sweep();
        next = clock().now() + std::max<std::chrono::nanoseconds>(kSweepPauseMin, 4 * (clock().now() - began));
    }
}

Task<Result<void>> RegistrySource::sweep() {
    const Permits::Permit turn = co_await sweeping_.take();
    const MonotonicTime began = clock().now();
    const auto copy_all = [this]() -> Task<Result<void>> {
        if (!context_.is_dry_run) {
            // A change of the mode means that another mirror has finished the copy.
            MR_CO_TRY(const SchemaReply now,
                      co_await ask_target(context_.target, request_to(SchemaRequest::GET_COMPATIBILITY, scope_)));
            if (now.mode() == schema::kReadWrite) progress_.state = Progress::State::kFinished;
        }
        if (progress_.state != Progress::State::kCopying) co_return ok();
        MR_CO_TRY(std::vector<std::string> subjects, co_await source_.subjects());
        if (std::erase_if(subjects, [](const std::string& name) { return name.starts_with(":."); }) > 0)
            say_once(
                "the source's registry has contexts, which are not copied. Mirror URL/contexts/NAME into another "
                "scope");
        std::erase_if(subjects, std::not_fn(wants_subject_));
        const std::set<std::string> listed{subjects.begin(), subjects.end()};
        std::erase_if(failures_, [&](const auto& one) { return !listed.contains(one.first.first); });
        MR_CO_TRY_VOID(co_await copy_settings(""));
        co_return co_await for_each_at_once(
            std::move(subjects), [this](const std::string& one) { return copy_subject(one); }, kSubjectsAtOnce);
    };
    const Result<void> swept = co_await copy_all();
    missed_.clear();
    progress_.behind_records = failures_.size();
    progress_.trouble = !swept ? swept.error().detail() : failures_.empty() ? "" : failures_.begin()->second;
    progress_.behind_since =
        progress_.trouble.empty() ? std::nullopt : std::optional{progress_.behind_since.value_or(began)};
    co_return swept;
}

Task<Result<void>> RegistrySource::copy_subject(std::string subject) {
    MR_CO_TRY(const auto versions, co_await source_.versions(subject));
    for (auto old = failures_.lower_bound({subject, 0}); old != failures_.end() && old->first.first == subject;)
        old = versions.contains(old->first.second) ? std::next(old) : failures_.erase(old);
    for (const auto& [number, is_deleted] : versions) {
        const VersionName name{subject, number};
        const auto known = copied_.find(name);
        if (known == copied_.end() || known->second != is_deleted || failures_.contains(name))
            MR_CO_TRY_VOID(co_await try_version(name, is_deleted));
    }
    const auto first = copied_.lower_bound({subject, 0});
    if (first != copied_.end() && first->first.first == subject) co_return co_await copy_settings(subject);
    co_return ok();
}

Task<Result<void>> RegistrySource::copy_settings(std::string subject) {
    MR_CO_TRY(SourceRegistry::Settings wanted, co_await source_.settings(subject));
    if (!wanted.others.empty())
        say_once("Millrace's registry lacks these settings of the source: " + std::exchange(wanted.others, {}));
    if (context_.is_dry_run) co_return ok();
    if (!settings_.contains(subject)) {
        MR_CO_TRY(const SchemaReply now,
                  co_await ask_target(context_.target, request_to(SchemaRequest::GET_COMPATIBILITY, scope_, subject)));
        settings_[subject] = {
            now.inherited() ? schema::kInherited : static_cast<schema::Compatibility>(now.compatibility()),
            now.inherits_normalize() ? schema::kUnset : static_cast<schema::Switch>(now.normalize())};
    }
    if (settings_[subject] == wanted) co_return ok();
    SchemaRequest request = request_to(SchemaRequest::SET_COMPATIBILITY, scope_, subject);
    request.set_compatibility(wanted.compatibility);
    request.set_normalize(wanted.normalize != schema::kUnset ? wanted.normalize : schema::kRemoved);
    MR_CO_TRY_VOID(co_await ask_target(context_.target, std::move(request)));
    settings_[subject] = wanted;
    co_return ok();
}

Task<Result<void>> RegistrySource::try_version(VersionName name, bool is_deleted) {
    const Result<void> copied = co_await copy_version(name, is_deleted, 0);
    if (copied) {
        failures_.erase(name);
        co_return ok();
    }
    const Error& error = copied.error();
    if (!error.is(ErrorCode::kInvalidArgument) && !error.is(ErrorCode::kUnsupported) &&
        !error.is(ErrorCode::kNotFound) && !error.is(ErrorCode::kTooLarge))
        co_return error;
    const std::string why = "cannot copy version " + std::to_string(name.second) + " of " + schema::shown(name.first) +
                            ": " + error.detail();
    if (std::exchange(failures_[name], why) != why) context_.say(why);
    co_return ok();
}

Task<Result<void>> RegistrySource::copy_version(VersionName name, bool is_deleted, std::size_t depth) {
    if (depth > schema::kImportsMax) co_return schema::invalid("it refers to over 64 schemas, or to itself");
    MR_CO_TRY(SourceRegistry::Version version, co_await source_.version(name.first, name.second));
    for (const records::SchemaRecord::Reference& reference : version.schema.references()) {
        const VersionName needed{reference.subject(), reference.number()};
        // The sweep corrects the state of a version that is deleted softly.
        if (!copied_.contains(needed)) MR_CO_TRY_VOID(co_await copy_version(needed, false, depth + 1));
    }
    if (version.has_metadata) say_once("some of the source's schemas have metadata, which is not copied");
    SchemaRequest request = request_to(SchemaRequest::IMPORT, scope_, name.first);
    request.set_number(static_cast<std::int32_t>(version.number));
    request.set_id(version.id);
    request.set_deleted(is_deleted);
    *request.mutable_schema() = std::move(version.schema);
    const std::size_t bytes = request.schema().text().size();
    if (!context_.is_dry_run) {
        MR_CO_TRY(const SchemaReply reply, co_await ask_target(context_.target, std::move(request)));
        if (reply.created()) progress_.copied_bytes += bytes;
    }
    copied_[{name.first, version.number}] = is_deleted;
    copied_ids_.insert(version.id);
    co_return ok();
}

void RegistrySource::hurry(const std::vector<std::uint32_t>& ids) {
    for (const std::uint32_t id : ids) {
        if (missed_.size() >= kMissesMax || hurried_.size() >= kHurriedMax) return;
        if (id == 0 || id > INT32_MAX || copied_ids_.contains(id) || missed_.contains(id)) continue;
        hurried_.insert(id);
        changed_.notify_all();
    }
}

Task<Result<void>> RegistrySource::copy_holders(std::uint32_t id) {
    MR_CO_TRY(const auto holders, co_await source_.holders_of(id));
    for (const auto& [subject, number] : holders) {
        // This also finds a version that the source has deleted for good, and has given to another schema.
        if (number > 0 && !subject.starts_with(":.") && wants_subject_(subject))
            MR_CO_TRY_VOID(co_await try_version({subject, number}, false));
    }
    co_return ok();
}

Task<void> RegistrySource::serve_hurried() {
    while (!gate_.closed() && progress_.state == Progress::State::kCopying) {
        if (hurried_.empty()) {
            co_await changed_.wait();
            continue;
        }
        const std::uint32_t id = hurried_.extract(hurried_.begin()).value();
        if (copied_ids_.contains(id) || missed_.size() >= kMissesMax) continue;
        // The next sweep repeats what fails here.
        (void)co_await copy_holders(id);
        if (!copied_ids_.contains(id)) missed_.insert(id);
    }
}

Task<Result<bool>> RegistrySource::is_caught_up() {
    MR_CO_TRY_VOID(co_await refresh());
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    if (progress_.state != Progress::State::kCopying) co_return true;
    MR_CO_TRY_VOID(co_await sweep());
    if (failures_.empty()) co_return true;
    co_return schema::invalid(
        "the target's registry lacks " + counted(failures_.size(), "version") +
        ", so nothing was finished. Mend that, or leave the subjects out with --subjects. The first: " +
        failures_.begin()->second);
}

Task<Result<void>> RegistrySource::account(Account& account) {
    if (context_.is_dry_run) MR_CO_TRY_VOID(co_await is_caught_up());
    if (progress_.state != Progress::State::kCopying) co_return ok();
    account.copied.insert(counted(copied_.size(), "version") + " of schemas");
    for (const std::string& sentence : said_) account.lacking.emplace(Lack::kSettings, sentence);
    co_return ok();
}

Task<Result<void>> RegistrySource::finish() {
    MR_CO_TRY_VOID(co_await is_caught_up());
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    const Permits::Permit turn = co_await sweeping_.take();
    if (progress_.state != Progress::State::kCopying) co_return ok();
    MR_CO_TRY_VOID(co_await finish_registry(context_.target, scope_));
    progress_.state = Progress::State::kFinished;
    co_return ok();
}

std::vector<Progress> RegistrySource::progress() const { return {progress_}; }

Task<void> RegistrySource::close() {
    gate_.shut();
    source_.interrupt();
    changed_.notify_all();
    co_await gate_.close();
}

}  // namespace millrace::mirror
