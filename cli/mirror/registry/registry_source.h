// SPDX-License-Identifier: Apache-2.0
//
// Copies a schema registry into that of a scope, with subjects, versions, ids and settings
// (docs/internals/decisions/mirror.md#topics-and-registries). The mode IMPORT marks the copy. Thread rule: that of
// Source.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "cli/mirror/registry/source_registry.h"
#include "cli/mirror/source.h"
#include "common/runtime/permits.h"

namespace millrace::mirror {

class RegistrySource final : public Source {
public:
    // Also copies the versions to which the wanted subjects refer.
    RegistrySource(Context context, RegistryAddress address, std::string scope,
                   std::function<bool(const std::string&)> wants_subject);

    // Copies these schemas without waiting for the next sweep. Ids that the source lacks do no harm.
    void hurry(const std::vector<std::uint32_t>& ids);

    Task<Result<void>> refresh() override;
    // Fails if a version cannot be copied, because its events would not decode.
    Task<Result<bool>> is_caught_up() override;
    Task<Result<void>> account(Account& account) override;
    Task<Result<void>> finish() override;
    std::vector<Progress> progress() const override;
    Task<void> close() override;

private:
    using VersionName = std::pair<std::string, std::uint32_t>;

    Task<Result<void>> begin();
    Task<void> keep_sweeping();
    Task<void> serve_hurried();
    Task<Result<void>> sweep();
    Task<Result<void>> copy_subject(std::string subject);
    Task<Result<void>> copy_settings(std::string subject);
    // Notes the failure of a single version, and returns only those that concern all.
    Task<Result<void>> try_version(VersionName name, bool is_deleted);
    Task<Result<void>> copy_version(VersionName name, bool is_deleted, std::size_t depth);
    Task<Result<void>> copy_holders(std::uint32_t id);
    void say_once(const std::string& sentence);
    Clock& clock() const { return context_.target.runtime.clock; }

    const Context context_;
    const std::string scope_;
    const std::function<bool(const std::string&)> wants_subject_;
    SourceRegistry source_;

    // The limits of the target's registry bound the first three, and the source's size the others.
    std::map<VersionName, bool> copied_;  // whether each is deleted softly
    std::set<std::uint32_t> copied_ids_;
    std::map<std::string, SourceRegistry::Settings> settings_;  // of the copy, by subject
    std::map<VersionName, std::string> failures_;
    std::set<std::string> said_;  // on all that is not copied

    std::set<std::uint32_t> hurried_;
    std::set<std::uint32_t> missed_;  // hurried in vain since the last sweep
    Progress progress_;
    bool has_begun_ = false;
    Permits sweeping_{1};
    Signal changed_;
    Gate gate_;
};

// Lets the scope's registry take new schemas again, if it is a copy.
Task<Result<void>> finish_registry(client::ClientCore& target, std::string scope);

}  // namespace millrace::mirror
