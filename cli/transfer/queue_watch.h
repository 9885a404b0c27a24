// SPDX-License-Identifier: Apache-2.0
//
// Follows the status of a share group for `millrace work`, and reports the records that the group loses meanwhile.
// Thread rule: one thread, except for note_death().
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "cli/command.h"

namespace millrace::records {
class KafkaQueue;
}

namespace millrace::cli {

class QueueWatch {
public:
    enum class Progress : std::uint8_t {
        kGoesOn,  // or is unknown
        kFinished,
        kStuck,  // only records that keep failing, and that no limit will end, hold up the rest
    };

    QueueWatch(const CommandLine& line, GroupName group) : line_{line}, group_{std::move(group)} {}

    // Blocks until the server has answered.
    Progress look();
    // The caller has reported this death itself.
    void note_death() { ++reported_deaths_; }
    // The records that went without a verdict and without a letter: since the first look, or unreported before it.
    std::int64_t dropped() const { return dropped_; }

private:
    struct Counts {
        std::int64_t dead = 0;
        std::int64_t dropped = 0;
        std::int64_t deleted = 0;
    };

    void report_losses(const records::KafkaQueue& queue);

    const CommandLine& line_;
    const GroupName group_;
    std::optional<Counts> seen_;
    std::string obstacle_;  // why dead letters wait, as last reported
    std::int64_t dropped_ = 0;
    std::int64_t deaths_ = 0;
    std::atomic<std::int64_t> reported_deaths_ = 0;
};

}  // namespace millrace::cli
