// SPDX-License-Identifier: Apache-2.0
//
// The settings of a program or a command, filled from flags, environment and a config file, in that order of
// precedence. A type derives from SettingsSet and declares Section and Setting members in the order of the settings
// page.
// Thread rule: filled on one thread, then read on any.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/result.h"
#include "common/config/as_meant.h"
#include "common/config/config_file.h"
#include "common/config/setting.h"

namespace millrace::config {

inline constexpr std::string_view kVariablePrefix = "MILLRACE_";
// The setting that names the config file, where a set has it. A file cannot set it.
inline constexpr std::string_view kConfigSetting = "config";

// "cache-bytes" -> "MILLRACE_CACHE_BYTES"
std::string variable_name(std::string_view setting);

// The inputs to load(), and a function that reads files. All but `flags` may be empty.
struct Sources {
    // Pairs of name (without "--") and value, in any order. The caller handles flags that are not settings.
    std::vector<std::pair<std::string, std::string>> flags = {};
    // The whole environment. load() ignores variables without the MILLRACE_ prefix, and empty values.
    std::vector<std::pair<std::string, std::string>> environment = {};
    std::function<Result<std::string>(const std::string& path)> read_file = {};
    // Settings of other commands. Files and the environment may contain them; load() ignores them.
    std::vector<std::string> other_names = {};
    // Variables beginning with MILLRACE_ that are not settings.
    std::vector<std::string> other_variables = {};
    // Allows required settings to be missing, for commands that only display settings.
    bool allow_missing = false;
    // The weakest source: the entries of a client's profile. Each must name a setting of the set.
    std::string profile_path = {};
    std::vector<FileEntry> profile = {};
    // Settings that belong to another command where the config file or the environment gives them.
    std::vector<std::string> not_shared = {};
    // Whether a file or directory exists; see path_as_meant().
    std::function<bool(const std::string& path)> exists = {};

    Surroundings surroundings() const;
};

class SettingsSet {
public:
    SettingsSet() = default;
    SettingsSet(const SettingsSet&) = delete;
    SettingsSet& operator=(const SettingsSet&) = delete;
    virtual ~SettingsSet() = default;

    // Loads all settings; call it once. Checks every given value, even one that another source overrides.
    // Errors: those of read_file; kInvalidArgument for a wrong name or value, a missing required setting, or a conflict
    // that validate() found. The detail gives the source, the value and what was expected.
    Result<void> load(const Sources& sources);

    // Sentences about values that load() accepted, but that may not do what their author meant.
    const std::vector<std::string>& warnings() const { return warnings_; }

    const std::vector<SettingBase*>& all() const { return settings_; }
    SettingBase* find(std::string_view name) const;
    std::vector<std::string> names() const;

    struct SectionStart {
        std::string title;
        std::size_t first = 0;  // index in all()
    };
    const std::vector<SectionStart>& sections() const { return sections_; }

protected:
    // Hides a setting inherited from a base set. The setting keeps its default.
    void leave_out(const SettingBase& setting);
    // Checks constraints between settings. Runs after each setting has passed its own checks.
    virtual Result<void> validate() const { return ok(); }
    // Builds the error "<culprit> and <culprit>: <what would be valid>".
    static Error conflict(const SettingBase& one, const SettingBase& other, std::string_view right);

private:
    friend class SettingBase;
    friend class Section;
    void add(SettingBase& setting);
    Result<void> give(const Sources& sources, SettingBase& setting, Origin origin, const FileEntry& given,
                      std::string where = {});
    Result<std::string> as_meant(const Sources& sources, const SettingBase& setting, const FileEntry& given);
    Result<void> load_file(const Sources& sources, const std::string& path);
    Result<void> load_environment(const Sources& sources);
    Result<void> load_flags(const Sources& sources);
    Result<std::string> config_path(const Sources& sources) const;

    std::vector<SettingBase*> settings_;
    std::vector<SectionStart> sections_;
    std::vector<std::string> warnings_;
};

// A section contains the settings declared between it and the next section.
class Section {
public:
    Section(SettingsSet& owner, std::string title) {
        owner.sections_.push_back({std::move(title), owner.settings_.size()});
    }
};

// Formats the settings as Markdown, with one table per section under a "### " heading.
std::string to_markdown(const SettingsSet& settings);

}  // namespace millrace::config
