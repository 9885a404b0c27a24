// SPDX-License-Identifier: Apache-2.0
#include "common/config/settings_set.h"

#include <algorithm>

#include "common/base/check.h"
#include "common/base/lines.h"
#include "common/config/config_file.h"
#include "common/config/nearest.h"

namespace millrace::config {

namespace {

Error wrong_setting(std::string detail) { return {ErrorCode::kInvalidArgument, std::move(detail)}; }

// An env file of Windows leaves a carriage return in an empty variable.
bool is_blank_variable(std::string_view value) { return trimmed(value, "\r\n").empty(); }

}  // namespace

std::string variable_name(std::string_view setting) {
    std::string name{kVariablePrefix};
    for (const char c : setting) {
        name += c == '-' ? '_' : c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
    }
    return name;
}

Surroundings Sources::surroundings() const {
    const auto home = std::ranges::find_if(environment, [](const auto& entry) { return entry.first == "HOME"; });
    return {home == environment.end() ? "" : home->second, exists};
}

void SettingsSet::add(SettingBase& setting) {
    MR_CHECK(find(setting.name()) == nullptr);
    settings_.push_back(&setting);
}

void SettingsSet::leave_out(const SettingBase& setting) {
    const auto found = std::ranges::find(settings_, &setting);
    MR_CHECK(found != settings_.end());
    const auto index = static_cast<std::size_t>(found - settings_.begin());
    settings_.erase(found);
    for (SectionStart& section : sections_) {
        if (section.first > index) --section.first;
    }
}

SettingBase* SettingsSet::find(std::string_view name) const {
    const auto found = std::ranges::find_if(settings_, [name](const SettingBase* s) { return s->name() == name; });
    return found == settings_.end() ? nullptr : *found;
}

std::vector<std::string> SettingsSet::names() const {
    std::vector<std::string> names;
    for (const SettingBase* setting : settings_) names.push_back(setting->name());
    return names;
}

Error SettingsSet::conflict(const SettingBase& one, const SettingBase& other, std::string_view right) {
    return wrong_setting(one.culprit() + " and " + other.culprit() + ": " + std::string{right});
}

Result<std::string> SettingsSet::as_meant(const Sources& sources, const SettingBase& setting, const FileEntry& given) {
    // A password may have blanks and quotes, but no line end.
    if (setting.secret()) return std::string{first_line(given.value)};
    const std::string kind = setting.placeholder();
    const std::string plain{given.quoted ? given.value : unwrapped(given.value)};
    // A PLACE is "file:DIR", "DIR" or "s3://BUCKET".
    const bool has_scheme = kind == "PLACE" && plain.starts_with("file:");
    const bool is_directory = kind == "DIR" || (kind == "PLACE" && !plain.starts_with("s3://"));
    if (!is_directory && kind != "FILE" && kind != "PATH") return plain;
    MR_TRY(const MeantPath meant, path_as_meant(has_scheme ? plain.substr(plain.find(':') + 1) : given.value,
                                                !given.quoted, sources.surroundings()));
    if (!meant.warning.empty()) warnings_.push_back(setting.culprit() + ": " + meant.warning);
    return (has_scheme ? "file:" : "") + meant.path;
}

Result<void> SettingsSet::give(const Sources& sources, SettingBase& setting, Origin origin, const FileEntry& given,
                               std::string where) {
    setting.origin_ = origin;
    setting.given_text_ = given.value;
    setting.where_ = std::move(where);
    const Result<std::string> text = as_meant(sources, setting, given);
    const Result<void> assigned = text ? setting.assign(*text) : Result<void>{text.error()};
    if (!assigned) return wrong_setting(setting.culprit() + ": " + assigned.error().detail());
    return ok();
}

Result<void> SettingsSet::load(const Sources& sources) {
    // Load in order of increasing precedence, so that each source overrides the previous one.
    for (const FileEntry& entry : sources.profile) {
        SettingBase* const setting = find(entry.name);
        MR_CHECK(setting != nullptr);
        const std::string where = sources.profile_path + ":" + std::to_string(entry.line);
        MR_TRY_VOID(give(sources, *setting, Origin::kProfile, entry, where));
    }
    MR_TRY(const std::string path, config_path(sources));
    if (!path.empty()) MR_TRY_VOID(load_file(sources, path));
    MR_TRY_VOID(load_environment(sources));
    MR_TRY_VOID(load_flags(sources));
    for (const SettingBase* setting : settings_) {
        if (!setting->required() || setting->given() || sources.allow_missing) continue;
        return wrong_setting(setting->flag() + " is required; " + setting->variable() + ", or '" + setting->name() +
                             " = ...' in a config file, also works");
    }
    return validate();
}

Result<std::string> SettingsSet::config_path(const Sources& sources) const {
    if (find(kConfigSetting) == nullptr) return std::string{};
    // Loading the setting itself reports what is wrong with the path.
    const auto meant = [&sources](const std::string& text, bool unwrap) {
        const Result<MeantPath> found = path_as_meant(text, unwrap, sources.surroundings());
        return found ? found->path : std::string{};
    };
    for (const auto& [name, value] : sources.flags) {
        if (name == kConfigSetting) {
            if (value.empty()) return wrong_setting("--config '': it should be a path, not empty");
            return meant(value, false);
        }
    }
    for (const auto& [name, value] : sources.environment) {
        if (name == variable_name(kConfigSetting)) return meant(value, true);
    }
    return std::string{};
}

Result<void> SettingsSet::load_file(const Sources& sources, const std::string& path) {
    MR_CHECK(sources.read_file != nullptr);
    auto contents = sources.read_file(path);
    if (!contents) return std::move(contents).error().while_doing("config file");
    MR_TRY(const std::vector<FileEntry> entries, parse_config_file(path, *contents));
    for (const FileEntry& entry : entries) {
        const std::string where = path + ":" + std::to_string(entry.line);
        if (entry.name == kConfigSetting) {
            return wrong_setting(where + ": config: a config file cannot name another one; remove this line");
        }
        if (std::ranges::count(sources.not_shared, entry.name) > 0) continue;
        if (SettingBase* setting = find(entry.name)) {
            MR_TRY_VOID(give(sources, *setting, Origin::kFile, entry, where));
        } else if (std::ranges::find(sources.other_names, entry.name) == sources.other_names.end()) {
            std::vector<std::string> known = names();
            known.insert(known.end(), sources.other_names.begin(), sources.other_names.end());
            return wrong_setting(where + ": unknown setting '" + shown(entry.name) + "'." +
                                 hint_for(entry.name, known) + " 'millrace settings --markdown' lists them.");
        }
    }
    return ok();
}

Result<void> SettingsSet::load_environment(const Sources& sources) {
    for (const auto& [name, value] : sources.environment) {
        if (!name.starts_with(kVariablePrefix)) continue;
        const auto is_it = [&name = name](const std::string& setting) { return variable_name(setting) == name; };
        if (std::ranges::any_of(sources.not_shared, is_it)) continue;
        const auto mine = std::ranges::find_if(settings_, [&](const SettingBase* s) { return is_it(s->name()); });
        if (mine != settings_.end()) {
            if (!is_blank_variable(value)) MR_TRY_VOID(give(sources, **mine, Origin::kVariable, {name, value}));
            continue;
        }
        if (std::ranges::any_of(sources.other_names, is_it)) continue;
        if (std::ranges::find(sources.other_variables, name) != sources.other_variables.end()) continue;
        std::vector<std::string> known;
        for (const SettingBase* setting : settings_) known.push_back(setting->variable());
        for (const std::string& other : sources.other_names) known.push_back(variable_name(other));
        return wrong_setting("environment: unknown variable " + shown(name) + "." + hint_for(name, known) +
                             " Those that begin with " + std::string{kVariablePrefix} +
                             " are settings; 'millrace settings --markdown' lists them.");
    }
    return ok();
}

Result<void> SettingsSet::load_flags(const Sources& sources) {
    for (const auto& [name, value] : sources.flags) {
        if (SettingBase* setting = find(name)) {
            // The shell has removed the quotes that belonged to it.
            MR_TRY_VOID(give(sources, *setting, Origin::kFlag, {.name = name, .value = value, .quoted = true}));
        } else {
            return wrong_setting("unknown option '--" + shown(name) + "'." + hint_for(name, names()));
        }
    }
    return ok();
}

}  // namespace millrace::config
