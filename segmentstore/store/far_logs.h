// SPDX-License-Identifier: Apache-2.0
//
// Gives the containers of one event loop the logs that run on another loop, in a journal or on bookies. Each call
// crosses to that loop and back. A log entry holds many operations, so the crossing is rare. A log on bookies
// takes entries and proves ownership without one.
// Thread rule: the containers' loop. Lifetime: `logs` stays open until all logs from here have closed.
#pragma once

#include <functional>
#include <utility>

#include "common/runtime/executor.h"
#include "segmentstore/log/logs.h"

namespace millrace::segmentstore {

class FarLogs final : public log::Logs {
public:
    // `logs` and `refusing` belong to `home`; see LogWriter::Events::refusing, which may be empty.
    FarLogs(Executor home, log::Logs& logs, std::function<bool()> refusing)
        : home_{std::move(home)}, logs_{logs}, refusing_{std::move(refusing)} {}

    // Unlike the journal's own logs, these never let an entry overtake one that was refused.
    Task<Result<std::unique_ptr<log::DurableLog>>> take_over(ContainerId id) override;
    // The owner of `logs` reports their trouble, and closes them.
    std::string trouble() const override { return {}; }
    Task<void> close() override { co_return; }

private:
    const Executor home_;
    log::Logs& logs_;
    const std::function<bool()> refusing_;
};

}  // namespace millrace::segmentstore
