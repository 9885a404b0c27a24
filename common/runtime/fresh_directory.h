// SPDX-License-Identifier: Apache-2.0
//
// Decides whether a directory is unused, even if it is the root of a file system. Any thread.
#pragma once

#include <algorithm>
#include <array>
#include <string>
#include <string_view>
#include <vector>

namespace millrace {

// Whether a file system, volume driver or file server created this name in the root directory, such as fsck's
// directory, quota files or a recycle bin. Snapshots, trash and markers (.snapshot, .zfs, .Trash-1000, .glusterfs,
// .nfs0001) all begin with a dot.
inline bool left_by_file_system(std::string_view name) {
    static constexpr std::array<std::string_view, 12> kNames{
        "lost+found",   "aquota.user", "aquota.group", "quota.user", "quota.group", "System Volume Information",
        "$RECYCLE.BIN", "@eaDir",      "#recycle",     "#snapshot",  "~snapshot",   "@Recycle"};
    return name.starts_with('.') || std::find(kNames.begin(), kNames.end(), name) != kNames.end();
}

// `names` is the result of Disk::list().
inline bool is_fresh(const std::vector<std::string>& names) {
    return std::all_of(names.begin(), names.end(), [](const std::string& name) { return left_by_file_system(name); });
}

}  // namespace millrace
