// SPDX-License-Identifier: Apache-2.0
//
// Plans the changes of a scope's registry. The registry can judge only one version against its present state, but a
// plan has several that depend on each other. So this parses and compares them itself.
#include <algorithm>
#include <map>

#include "cli/apply/apply_plan.h"
#include "cli/registry_call.h"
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
        bool is_new = false;
        std::vector<schema::Source> versions{};  // the registered ones, and then the planned ones
    };
    std::map<std::string, History> histories{};

    Result<void> visit_rule(const std::string& subject, std::uint32_t wanted) {
        MR_TRY(const auto rule,
               if_present(call_registry(line, registry_request(RegistryCall::GET_COMPATIBILITY, scope.name, subject))));
        const std::uint32_t unset = subject.empty() ? schema::kBackward : schema::kInherited;
        const std::uint32_t now = rule && !rule->inherited() ? rule->compatibility() : unset;
        const auto text = [](std::uint32_t mode) { return mode == 0 ? "default" : schema::compatibility_name(mode); };
        if (now == wanted) return ok();
        return plan.add("update " + (subject.empty() ? "scope " + scope.name : "schema " + scope.name + "/" + subject) +
                            ": compatibility: " + text(now) + " -> " + text(wanted),
                        [&line = line, name = scope.name, subject, wanted] {
                            return set_compatibility(line, name, subject, wanted);
                        });
    }

    Result<std::shared_ptr<PlannedVersion>> fetch(const std::string& subject, std::uint32_t number) const {
        MR_TRY(const auto reply,
               call_registry(line, registry_request(RegistryCall::GET_VERSION, scope.name, subject, number)));
        return std::make_shared<PlannedVersion>(PlannedVersion{schema::source_in(reply), reply.versions(0).number()});
    }

    Result<History*> history_of(const std::string& subject) {
        if (histories.contains(subject)) return &histories[subject];
        MR_TRY(const auto list,
               if_present(call_registry(line, registry_request(RegistryCall::LIST_VERSIONS, scope.name, subject))));
        History& history = histories[subject] = {!list};
        for (int i = 0; list && i < list->versions_size(); ++i) {
            MR_TRY(const auto old, fetch(subject, list->versions(i).number()));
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
        const auto version = std::make_shared<PlannedVersion>(PlannedVersion{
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
                             const std::shared_ptr<PlannedVersion>& version) {
        const records::SchemaRecord& record = subject.versions[index].record;
        RegistryCall request = registry_request(RegistryCall::LOOK_UP, scope.name, subject.name);
        if (std::ranges::all_of(imports, [](const auto& one) { return one->number > 0; })) {
            MR_TRY(const auto found, if_present(exchange_with_registry(line, with_schema(request, record, imports))));
            if (found && found->refusal() == 0) version->number = found->versions(0).number();
            if (version->number > 0) return ok();
        }
        MR_TRY(const auto parsed, schema::Schema::parse(version->source));
        MR_TRY(History* const history, history_of(subject.name));
        const std::uint32_t mode = subject.compatibility != 0 ? subject.compatibility : scope.compatibility;
        MR_TRY(const std::string conflict, first_conflict(*parsed, history->versions, mode));
        const std::string breach =
            "the schema breaks the compatibility " + schema::compatibility_name(mode) + ": " + conflict;
        // An exported history may be older than its rule. A new subject has no readers that it could break.
        if (!conflict.empty() && !history->is_new) return Error{ErrorCode::kFailedPrecondition, breach};
        if (!conflict.empty()) remark(line, subject.versions[index].place + ": warning: " + breach);
        history->versions.push_back(version->source);
        request.set_action(RegistryCall::REGISTER);
        const auto make = [&line = line, &subject, &record, request, imports, version,
                           is_checked = conflict.empty()]() -> Result<void> {
            if (!is_checked) MR_TRY_VOID(set_compatibility(line, request.scope(), subject.name, schema::kUnchecked));
            const auto reply = call_registry(line, with_schema(request, record, imports));
            if (!is_checked) MR_TRY_VOID(set_compatibility(line, request.scope(), subject.name, subject.compatibility));
            MR_TRY_VOID(reply);
            version->number = reply->versions(0).number();
            return ok();
        };
        return plan.add("register schema " + scope.name + "/" + subject.name + " from " + subject.versions[index].place,
                        make);
    }
};

}  // namespace

Result<void> plan_schemas(const CommandLine& line, const ScopeSetup& scope, ApplyPlan& plan) {
    SchemaPlanner planner{line, scope, plan};
    MR_TRY_VOID(at_place(scope.place, planner.visit_rule("", scope.compatibility)));
    for (const SubjectSetup& subject : scope.subjects)
        MR_TRY_VOID(at_place(subject.place, planner.visit_rule(subject.name, subject.compatibility)));
    for (const SubjectSetup& subject : scope.subjects) MR_TRY_VOID(planner.visit(subject, subject.versions.size() - 1));
    return ok();
}

}  // namespace millrace::cli
