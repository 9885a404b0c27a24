// SPDX-License-Identifier: Apache-2.0
#include "server/standalone/restore_watch.h"

#include "common/telemetry/log.h"
#include "server/os/files.h"

namespace millrace::server {

namespace {

constexpr const char* kOriginPrefix = "origin-";
constexpr const char* kNewOrigin = "origin.new";
// The server must start on a full disk too.
constexpr std::chrono::seconds kGapsWaitMax{5};
constexpr std::chrono::milliseconds kGapsPoll{5};

}  // namespace

std::string RestoreWatch::name_by_birth(const std::string& file) const {
    return kOriginPrefix + std::to_string(birth_of(directory_ + "/" + file));
}

Task<void> RestoreWatch::renew_origin() {
    Disk& disk = runtime_.disk;
    const std::string folder = directory_ + "/";
    if (!co_await disk.open(folder + kNewOrigin, {.mode = OpenMode::kCreate})) co_return;
    const std::string name = name_by_birth(kNewOrigin);
    if (!co_await disk.rename(folder + kNewOrigin, folder + name)) co_return;
    for (const std::string& old : origins_) {
        if (old != name) (void)co_await disk.remove(folder + old);
    }
    origins_.assign(1, name);
    (void)co_await disk.sync_directory(directory_);
}

Task<Result<bool>> RestoreWatch::is_restored() {
    MR_CO_TRY(const std::vector<std::string> names, co_await runtime_.disk.list(directory_));
    for (const std::string& name : names) {
        if (name == "restored" || name.starts_with(kOriginPrefix))
            (name == name_by_birth(name) ? origins_ : signs_).push_back(name);
    }
    co_return !signs_.empty();
}

Task<void> RestoreWatch::note_start(segmentstore::SegmentStore& store, std::uint32_t containers) {
    Disk& disk = runtime_.disk;
    if (!signs_.empty()) {
        MR_LOG_WARN(
            "the data directory is a copy or restored, so the offsets of topics get a gap, newer positions are "
            "refused, and only whole transactions can commit");
    }
    co_await renew_origin();
    const Deadline deadline = Deadline::after(runtime_.clock, kGapsWaitMax);
    for (std::uint32_t number = 0; number < containers && !signs_.empty();) {
        const auto progress = co_await store.progress(ContainerId{number});
        if (!progress || deadline.passed(runtime_.clock)) co_return;
        if (progress->has_uncommitted)
            co_await sleep_for(runtime_.clock, kGapsPoll);
        else
            ++number;
    }
    for (const std::string& name : signs_) (void)co_await disk.remove(directory_ + "/" + name);
}

Task<void> RestoreWatch::note_stop() { return renew_origin(); }

}  // namespace millrace::server
