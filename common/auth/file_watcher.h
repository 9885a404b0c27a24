// SPDX-License-Identifier: Apache-2.0
//
// Reads a file of settings about once a second, and applies it when its contents have changed. It compares contents,
// so it also notices a replaced symbolic link and a restored older copy. It reads through Runtime::remote_disk.
// Thread rule: the runtime's executor. Lifetime: close() must have completed before destruction.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "common/runtime/gate.h"
#include "common/runtime/runtime.h"

namespace millrace::auth {

class FileWatcher {
public:
    // Puts the contents into force. After an error it must have changed nothing. The error goes to the log and to
    // trouble(), so it must show no secret; the watcher adds the path.
    using Apply = std::function<Result<void>(std::string_view contents)>;

    // `what` names the file for people, such as "users file". With `may_be_missing`, such a file counts as empty.
    FileWatcher(Runtime runtime, std::string what, std::string path, std::size_t max_bytes, Apply apply,
                bool may_be_missing = false);

    // Reads and applies the file, and then begins to watch it. After an error it does not watch.
    Task<Result<void>> start();
    Task<void> close();

    // Says why the file on disk is not in force. Empty if it is.
    const std::string& trouble() const { return trouble_; }

private:
    Task<Result<std::string>> read();
    Task<bool> pause(std::chrono::milliseconds duration);
    Task<void> watch();
    void report(const Error& error);

    const Runtime runtime_;
    const std::string what_;
    const std::string path_;
    const std::size_t max_bytes_;
    const Apply apply_;
    const bool may_be_missing_;
    std::optional<std::string> seen_;  // what apply_ last received; empty after a failed read
    std::string trouble_;
    Signal closing_;
    Gate gate_;
};

}  // namespace millrace::auth
