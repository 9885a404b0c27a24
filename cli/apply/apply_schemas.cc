// SPDX-License-Identifier: Apache-2.0
//
// Plans the changes of a scope's registry. A dry run judges one version against the present state, but a plan may have
// several that depend on each other, or on a new rule. So this also parses and compares them itself.
#include <algorithm>
#include <map>

#include "cli/apply/apply_plan.h"
#include "cli/registry_call.h"
#include "common/base/text.h"
#include "common/schema/registry_terms.h"

namespace millrace::cli {
namespace {

using RegistryCall = records::SchemaRequest;

Result<records::SchemaReply> set_compatibility(const CommandLine& line, const std::string& scope,
                                               const std::string& subject, std::uint32_t mode) {
    RegistryCall request = registry_request(RegistryCall::SET_COMPATIBILITY, scope, subject);
    request.set_compatibility(mode);
    return call_registry(line, request);
}

// Returns kInherited for a subject without a rule of its own.
Result<std::uint32_t> present_rule(const CommandLine& line, const std::string& scope, const std::string& subject) {
    MR_TRY(const auto rule,
           if_present(call_registry(line, registry_request(RegistryCall::GET_COMPATIBILITY, scope, subject))));
    if (rule && !rule->inherited()) return rule->compatibility();
    return std::uint32_t{subject.empty() ? schema::kBackward : schema::kInherited};
}

// Returns the first reason why `fresh` may not follow `olds`, or an empty text.
Result<std::string> first_conflict(const schema::Schema& fresh, const std::vector<schema::Source>& olds,
                                   std::uint32_t mode) {
    const bool is_transitive = schema::compatibility_name(mode).ends_with("_TRANSITIVE");
    for (std::size_t i = is_transitive || olds.empty() ? 0 : olds.size() - 1;
         i < olds.size() && mode != schema::kUnchecked; ++i) {
        MR_TRY(const auto old, schema::Schema::parse(olds[i]));
        for (const bool backward : {true, false}) {
            if (mode < schema::kFull && backward != (mode < schema::kForward)) continue;
            schema::Walk walk{schema::kSchemaStepsMax};
            MR_TRY(const auto conflicts,
                   backward ? fresh.conflicts_with(*old, walk) : old->conflicts_with(fresh, walk));
            if (!conflicts.empty()) return conflicts.front();
        }
    }
    return std::string{};
}

// Whether `next` accepts a version that `now` refuses.
bool is_weaker_rule(std::uint32_t now, std::uint32_t next) {
    const auto checks_of = [](std::uint32_t mode) {
        const unsigned newest = mode >= schema::kFull       ? 3U
                                : mode >= schema::kForward  ? 2U
                                : mode >= schema::kBackward ? 1U
                                                            : 0U;
        return schema::compatibility_name(mode).ends_with("_TRANSITIVE") ? newest | (newest << 2U) : newest;
    };
    return (checks_of(now) & ~checks_of(next)) != 0;
}

struct PlannedVersion {
    schema::Source source;
    std::uint32_t number = 0;  // in the registry; 0 until it is there
};
using Imports = std::vector<std::shared_ptr<const PlannedVersion>>;

RegistryCall with_schema(RegistryCall request, const records::SchemaRecord& record, const Imports& imports) {
    *request.mutable_schema() = record;
    for (int i = 0; i < record.references_size(); ++i)
        request.mutable_schema()->mutable_references(i)->set_number(imports[static_cast<std::size_t>(i)]->number);
    return request;
}

struct SchemaPlanner {
    const CommandLine& line;
    const ScopeSetup& scope;
    ApplyPlan& plan;
    // Null while the version waits for those that it needs.
    std::map<const SubjectSetup::Version*, std::shared_ptr<PlannedVersion>> planned{};
    struct History {
        std::vector<std::uint32_t> numbers{};    // of the registered versions
        std::vector<schema::Source> versions{};  // once needed: the registered ones, and then the planned ones
        std::map<std::string, std::shared_ptr<PlannedVersion>> added{};  // the planned ones, by their meaning
        std::shared_ptr<PlannedVersion> last_added{};
    };
    std::map<std::string, History> histories{};
    std::uint32_t scope_rule_before = schema::kBackward;
    std::uint32_t scope_rule = schema::kBackward;
    bool has_scope = !plan.new_scopes.contains(scope.name);
    bool changes_rules = false;

    // The rule applies to the subjects of other files too, so only a file that names it changes it.
    Result<void> visit_scope_rule() {
        const Result<std::uint32_t> now = present_rule(line, scope.name, "");
        if (!now && scope.compatibility == 0 && scope.subjects.empty()) return ok();
        MR_TRY(scope_rule_before, now);
        scope_rule = scope.compatibility != 0 ? scope.compatibility : *now;
        if (scope.compatibility == 0 && *now != schema::kBackward) {
            remark(line, "scope " + scope.name + " keeps its compatibility " + schema::compatibility_name(*now) +
                             ", because the file names none");
        }
        if (scope_rule == *now) return ok();
        bool protects = *now != schema::kBackward;
        if (!protects && has_scope) {
            MR_TRY(const auto list, call_registry(line, registry_request(RegistryCall::LIST_SUBJECTS, scope.name, "")));
            protects = !list.versions().empty();
        }
        return change_rule("", *now, scope_rule, protects);
    }

    Result<void> visit_rule(const SubjectSetup& subject) {
        MR_TRY(const auto list, if_present(call_registry(
                                    line, registry_request(RegistryCall::LIST_VERSIONS, scope.name, subject.name))));
        History& history = histories[subject.name];
        for (int i = 0; list && i < list->versions_size(); ++i) history.numbers.push_back(list->versions(i).number());
        MR_TRY(const std::uint32_t now, present_rule(line, scope.name, subject.name));
        if (now == subject.compatibility) return ok();
        return change_rule(subject.name, now, subject.compatibility, list || now != schema::kInherited);
    }

    Result<void> change_rule(const std::string& subject, std::uint32_t now, std::uint32_t wanted, bool protects) {
        const std::string name = subject.empty() ? "scope " + scope.name : "schema " + scope.name + "/" + subject;
        const auto text = [](std::uint32_t mode) { return mode == 0 ? "default" : schema::compatibility_name(mode); };
        const std::uint32_t before = now != 0 ? now : scope_rule_before;
        const std::uint32_t after = wanted != 0 ? wanted : scope_rule;
        if (protects && is_weaker_rule(before, after))
            plan.losses.push_back("lets " + name + " take versions that break " + text(before));
        changes_rules = true;
        plan.changes.push_back({"update " + name + ": compatibility: " + text(now) + " -> " + text(wanted)});
        const auto step = [&line = line, &scope = scope, name, subject, now, wanted](Review&) -> Result<void> {
            MR_TRY(const std::uint32_t present, present_rule(line, scope.name, subject));
            if (present != now) return changed_meanwhile(name);
            MR_TRY_VOID(set_compatibility(line, scope.name, subject, wanted));
            return ok();
        };
        return plan.add_step(step, has_scope);
    }

    // A file may leave out a subject's oldest versions. A later one stays, because events may have been written with
    // it.
    void keep_other_versions(const SubjectSetup& subject) {
        std::vector<std::uint32_t> listed;
        for (const SubjectSetup::Version& one : subject.versions) listed.push_back(planned.at(&one)->number);
        const bool registers = std::erase(listed, 0U) > 0;
        const History& history = histories[subject.name];
        const std::string name = "schema " + scope.name + "/" + subject.name;
        for (const std::uint32_t number : history.numbers) {
            if (!listed.empty() && number > std::ranges::min(listed) && std::ranges::count(listed, number) == 0)
                plan.keep(name, "version " + std::to_string(number) + ", which only 'millrace schema delete' removes");
        }
        const bool ends_older = registers ? planned.at(&subject.versions.back()) != history.last_added
                                          : listed.back() != std::ranges::max(listed);
        if (ends_older) plan.keep(name, "the order of its versions, in which the file's last is not the newest");
    }

    Result<std::shared_ptr<PlannedVersion>> fetch(const std::string& subject, std::uint32_t number) const {
        MR_TRY(const auto reply,
               call_registry(line, registry_request(RegistryCall::GET_VERSION, scope.name, subject, number)));
        return std::make_shared<PlannedVersion>(PlannedVersion{schema::source_in(reply), reply.versions(0).number()});
    }

    Result<History*> history_of(const std::string& subject) {
        History& history = histories[subject];
        for (std::size_t i = history.versions.size(); i < history.numbers.size(); ++i) {
            MR_TRY(const auto old, fetch(subject, history.numbers[i]));
            history.versions.push_back(old->source);
        }
        return &history;
    }

    Result<std::shared_ptr<PlannedVersion>> resolve(const std::string& place,
                                                    const records::SchemaRecord::Reference& reference) {
        const auto subject = std::ranges::find(scope.subjects, reference.subject(), &SubjectSetup::name);
        if (subject == scope.subjects.end()) return at_place(place, fetch(reference.subject(), reference.number()));
        const std::size_t count = subject->versions.size();
        if (reference.number() > count)
            return schema::invalid(place + ": the file has only " + counted(count, "version") + " of " + subject->name);
        return visit(*subject, (reference.number() == 0 ? count : reference.number()) - 1);
    }

    Result<std::shared_ptr<PlannedVersion>> visit(const SubjectSetup& subject, std::size_t index) {
        const auto& [place, record] = subject.versions[index];
        const auto [slot, is_first] = planned.emplace(&subject.versions[index], nullptr);
        if (!is_first && !slot->second) return schema::invalid(place + ": the schema's references form a cycle");
        if (!is_first) return slot->second;
        if (index > 0) MR_TRY_VOID(visit(subject, index - 1));
        const auto format = static_cast<schema::Format>(record.format());
        auto version = std::make_shared<PlannedVersion>(PlannedVersion{
            {format, format == schema::Format::kProtobuf ? record.text() : schema::without_comments(record.text())}});
        Imports imports;
        for (const auto& reference : record.references()) {
            MR_TRY(imports.emplace_back(), resolve(place, reference));
            std::vector<schema::Source::Import> needed = imports.back()->source.imports;
            needed.push_back({reference.name(), imports.back()->source.text});
            for (const schema::Source::Import& one : needed) {
                if (std::ranges::count(version->source.imports, one.name, &schema::Source::Import::name) == 0)
                    version->source.imports.push_back(one);
            }
        }
        MR_TRY_VOID(at_place(place, find_or_add(subject, index, imports, version)));
        return slot->second = version;
    }

    Result<void> find_or_add(const SubjectSetup& subject, std::size_t index, const Imports& imports,
                             std::shared_ptr<PlannedVersion>& version) {
        const records::SchemaRecord& record = subject.versions[index].record;
        RegistryCall request = registry_request(RegistryCall::LOOK_UP, scope.name, subject.name);
        const bool has_imports = std::ranges::all_of(imports, [](const auto& one) { return one->number > 0; });
        if (has_imports) {
            MR_TRY(const auto found, if_present(exchange_with_registry(line, with_schema(request, record, imports))));
            if (found && found->refusal() == 0) version->number = found->versions(0).number();
            if (version->number > 0) return ok();
        }
        MR_TRY(const auto parsed, schema::Schema::parse(version->source));
        MR_TRY(History* const history, history_of(subject.name));
        // A file may return to an earlier version, which the registry does not add again.
        std::string meaning = std::string{schema::format_name(parsed->format())} + parsed->meaning(false);
        for (const schema::Source::Import& one : version->source.imports) meaning += "\n" + one.name + "\n" + one.text;
        for (const auto& reference : record.references()) meaning += "\n" + reference.subject();
        const auto [same, is_new] = history->added.emplace(std::move(meaning), version);
        version = same->second;
        if (!is_new) return ok();
        history->last_added = version;
        const std::uint32_t mode = subject.compatibility != 0 ? subject.compatibility : scope_rule;
        MR_TRY(const std::string conflict, first_conflict(*parsed, history->versions, mode));
        const std::string breach =
            "the schema breaks the compatibility " + schema::compatibility_name(mode) + ": " + conflict;
        // An exported history may be older than its rule. A new subject has no readers that it could break.
        if (!conflict.empty() && !history->numbers.empty()) return Error{ErrorCode::kFailedPrecondition, breach};
        if (!conflict.empty()) remark(line, subject.versions[index].place + ": warning: " + breach);
        history->versions.push_back(version->source);
        request.set_action(RegistryCall::REGISTER);
        const auto trial = [&](Review&) -> Result<void> {
            MR_TRY(const auto reply, exchange_with_registry(line, with_schema(request, record, imports)));
            // These verdicts may rest on a state that earlier steps of the plan will change.
            const bool follows = changes_rules || history->versions.size() > history->numbers.size() + 1;
            const bool is_early = (reply.refusal() == schema::kIncompatible && (follows || !has_imports)) ||
                                  (reply.refusal() == schema::kInvalidSchema && !has_imports);
            if (!is_early) MR_TRY_VOID(unless_refused(reply));
            return ok();
        };
        if (has_scope) MR_TRY_VOID(plan.check(trial));
        const auto make = [&line = line, &subject, &record, request, imports, version,
                           is_checked = conflict.empty()](Review&) -> Result<void> {
            if (!is_checked) MR_TRY_VOID(set_compatibility(line, request.scope(), subject.name, schema::kUnchecked));
            const auto reply = call_registry(line, with_schema(request, record, imports));
            if (!is_checked) MR_TRY_VOID(set_compatibility(line, request.scope(), subject.name, subject.compatibility));
            MR_TRY_VOID(reply);
            version->number = reply->versions(0).number();
            return ok();
        };
        plan.changes.push_back(
            {"register schema " + scope.name + "/" + subject.name + " from " + subject.versions[index].place});
        return plan.add_step(make, false);
    }
};

}  // namespace

Result<void> plan_schemas(const ScopeSetup& scope, ApplyPlan& plan) {
    SchemaPlanner planner{plan.line, scope, plan};
    MR_TRY_VOID(at_place(scope.place, planner.visit_scope_rule()));
    for (const SubjectSetup& subject : scope.subjects)
        MR_TRY_VOID(at_place(subject.place, planner.visit_rule(subject)));
    for (const SubjectSetup& subject : scope.subjects) {
        MR_TRY_VOID(planner.visit(subject, subject.versions.size() - 1));
        planner.keep_other_versions(subject);
    }
    return ok();
}

}  // namespace millrace::cli
