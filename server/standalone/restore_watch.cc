// SPDX-License-Identifier: Apache-2.0
#include "server/standalone/restore_watch.h"

#include "common/telemetry/log.h"
#include "server/os/files.h"

namespace millrace::server {

namespace {

constexpr const char* kRunningPrefix = "running-";
// The server must start on a full disk too.
constexpr std::chrono::seconds kGapsWaitMax{5};
constexpr std::chrono::milliseconds kGapsPoll{5};

}  // namespace

std::string RestoreWatch::own_name() const {
    return kRunningPrefix + std::to_string(birth_of(directory_ + "/journal"));
}

Task<Result<bool>> RestoreWatch::is_restored() {
    MR_CO_TRY(signs_, co_await runtime_.disk.list(directory_));
    std::erase_if(signs_, [own = own_name()](const std::string& name) {
        return name != "restored" && (!name.starts_with(kRunningPrefix) || name == own);
    });
    if (!signs_.empty()) MR_LOG_INFO("the data directory is restored, so the offsets of topics get a gap");
    co_return !signs_.empty();
}

Task<void> RestoreWatch::note_start(segmentstore::SegmentStore& store, std::uint32_t containers) {
    Disk& disk = runtime_.disk;
    if (co_await disk.open(directory_ + "/" + own_name(), {.mode = OpenMode::kCreate}))
        (void)co_await disk.sync_directory(directory_);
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

Task<void> RestoreWatch::note_stop() { (void)co_await runtime_.disk.remove(directory_ + "/" + own_name()); }

}  // namespace millrace::server
