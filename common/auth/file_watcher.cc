// SPDX-License-Identifier: Apache-2.0
#include "common/auth/file_watcher.h"

#include "common/runtime/text_file.h"
#include "common/telemetry/log.h"

namespace millrace::auth {
namespace {

constexpr std::chrono::milliseconds kPollInterval{1000};
constexpr std::chrono::milliseconds kSettleTime{100};
constexpr std::chrono::seconds kHungReadTime{10};

}  // namespace

FileWatcher::FileWatcher(Runtime runtime, std::string what, std::string path, std::size_t max_bytes, Apply apply,
                         bool may_be_missing)
    : runtime_{std::move(runtime)},
      what_{std::move(what)},
      path_{std::move(path)},
      max_bytes_{max_bytes},
      apply_{std::move(apply)},
      may_be_missing_{may_be_missing} {}

Task<Result<void>> FileWatcher::start() {
    auto contents = co_await read();
    Result<void> applied = contents ? apply_(*contents) : Result<void>{contents.error()};
    if (!applied) co_return std::move(applied).error().while_doing(what_ + " '" + path_ + "'");
    seen_ = std::move(*contents);
    gate_.spawn(runtime_.executor, [this] { return watch(); });
    co_return ok();
}

Task<void> FileWatcher::close() {
    gate_.shut();
    closing_.notify_all();
    co_await gate_.close();
}

Task<Result<std::string>> FileWatcher::read() {
    Result<std::string> text = co_await load_text_file(runtime_.remote_disk, path_, max_bytes_);
    if (!text && may_be_missing_ && text.error().is(ErrorCode::kNotFound)) co_return std::string{};
    co_return text;
}

// Returns false once close() has begun.
Task<bool> FileWatcher::pause(std::chrono::milliseconds duration) {
    if (!gate_.closed()) co_await closing_.wait_until(runtime_.clock, runtime_.clock.now() + duration);
    co_return !gate_.closed();
}

Task<void> FileWatcher::watch() {
    for (;;) {
        if (!co_await pause(kPollInterval)) co_return;
        // Long-term storage that hangs can hold all threads of remote_disk. The operator must learn that a removed user
        // still has access.
        const Clock::TimerId alarm =
            runtime_.clock.schedule(runtime_.clock.now() + kHungReadTime, runtime_.executor, [this] {
                seen_.reset();
                report({ErrorCode::kTimedOut, "a read has not ended after 10 seconds; a file system may hang"});
            });
        const auto first = co_await read();
        runtime_.clock.cancel(alarm);
        if (first && *first == seen_) continue;

        // An editor may empty or remove the file before it writes it. So a change counts only if a second look agrees.
        if (!co_await pause(kSettleTime)) co_return;
        auto second = co_await read();
        if (gate_.closed()) co_return;
        if (!first && !second) {
            seen_.reset();
            report(second.error());
        }
        if (!first || !second || *first != *second) continue;

        seen_ = std::move(*second);
        if (const auto applied = apply_(*seen_); !applied) {
            report(applied.error());
            continue;
        }
        trouble_.clear();
        MR_LOG_INFO("file reloaded", {"what", what_}, {"path", path_});
    }
}

void FileWatcher::report(const Error& error) {
    std::string trouble = what_ + " '" + path_ + "': " + error.detail() + "; its last good version stays in force";
    if (trouble == trouble_) return;
    trouble_ = std::move(trouble);
    MR_LOG_WARN("file not reloaded", {"reason", trouble_});
}

}  // namespace millrace::auth
