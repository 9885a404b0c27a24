// SPDX-License-Identifier: Apache-2.0
#include "cli/render/recovery_report.h"

#include <algorithm>

#include <nlohmann/json.hpp>

#include "cli/command.h"
#include "cli/render/admin_table.h"
#include "cli/render/text_table.h"
#include "server/frontend/json_text.h"

namespace millrace::cli {
namespace {

std::string complete_text(std::int64_t complete_ms) {
    if (complete_ms == controller::backup::kCompleteForGood) return "sealed";
    if (complete_ms == controller::backup::kCompleteToTheEnd) return "the end";
    return complete_ms <= 0 ? "unknown" : time_text(static_cast<std::uint64_t>(complete_ms));
}

// In the form that `millrace read --from` and `millrace group reset --to` take.
std::string end_position(const controller::backup::RecoveredStream& stream) {
    std::string text;
    for (const auto& [id, offset] : stream.end) {
        text += (text.empty() ? stream.name.to_string() + ":" : ",") + to_string(id.epoch()) + "." +
                std::to_string(id.number()) + "@" + std::to_string(offset);
    }
    return text;
}

std::string closing_text(const recovery::RecoveryReport& report) {
    if (report.is_moment) return "Restart the programs that have used the old servers. They go on from that moment.";
    const std::string metadata =
        "Unfinished transactions are lost, and so are new streams and other changes after the saved metadata that no "
        "line above names.\nIf a program or a Flink job has saved a position beyond the END of its stream, move it "
        "back. Millrace's readers refuse it, but Pravega's can skip events.";
    if (!report.has_read_logs) {
        return "Events and table changes after the times above are lost, if there were any; the storage "
               "cannot tell.\nWith their own storage, the old nodes' disks could bring back more: name "
               "their data directories in 'millrace admin recover --node-dir'.\n" +
               metadata;
    }
    const auto is_whole = [](const auto& one) { return one.complete_ms == controller::backup::kCompleteToTheEnd; };
    return (std::ranges::all_of(report.containers, is_whole)
                ? "The logs are read to their ends, provided that these are the newest directories of all nodes, or of "
                  "all but one.\n"
                : "Events and table changes after the times above are lost, if there were any.\n") +
           metadata;
}

}  // namespace

std::string report_as_text(const recovery::RecoveryReport& report) {
    std::vector<std::vector<std::string>> containers{{"CONTAINER", "COMPLETE UNTIL", "SEGMENTS", "KNOWN LOST BYTES"}};
    for (const recovery::RecoveryReport::Container& one : report.containers) {
        containers.push_back(
            {std::to_string(containers.size() - 1),
             one.snapshot.empty() && one.complete_ms == 0 ? "never tiered" : complete_text(one.complete_ms),
             std::to_string(one.segments), std::to_string(one.lost_bytes)});
    }
    std::vector<std::vector<std::string>> streams{{"STREAM", "COMPLETE UNTIL", "BYTES", "END"}};
    for (const controller::backup::RecoveredStream& one : report.streams) {
        streams.push_back(
            {one.name.to_string(), complete_text(one.complete_ms), std::to_string(one.bytes), end_position(one)});
    }
    std::string text = "metadata: " + report.copy +
                       (report.copy_ms > 0 ? ", saved at " + complete_text(report.copy_ms) : "") + "\n\n" +
                       format_table(containers);
    if (report.is_moment) text = "Everything is as it was at " + complete_text(report.copy_ms) + ".";
    text += "\n\n" + format_table(streams) + "\n\n";
    for (const controller::backup::Finding& finding : report.findings)
        text += finding.subject + ": " + finding.text + "\n";
    text += closing_text(report);
    return report.stored_as.empty() ? text : text + "\nThe storage keeps this report as " + report.stored_as + ".";
}

std::string report_as_json(const recovery::RecoveryReport& report) {
    using Json = nlohmann::ordered_json;
    Json containers = Json::array();
    for (const recovery::RecoveryReport::Container& one : report.containers) {
        containers.push_back({{"container", containers.size()},
                              {"snapshot", one.snapshot},
                              {"complete_until", complete_text(one.complete_ms)},
                              {"segments", one.segments},
                              {"known_lost_bytes", one.lost_bytes}});
    }
    Json streams = Json::array();
    for (const controller::backup::RecoveredStream& one : report.streams) {
        streams.push_back({{"stream", one.name.to_string()},
                           {"complete_until", complete_text(one.complete_ms)},
                           {"bytes", one.bytes},
                           {"end", end_position(one)}});
    }
    Json findings = Json::array();
    for (const controller::backup::Finding& one : report.findings) {
        findings.push_back({{"subject", one.subject}, {"text", one.text}});
    }
    return server::json_text({{"metadata", report.copy},
                              {"metadata_saved", complete_text(report.copy_ms)},
                              {"one_moment", report.is_moment},
                              {"containers", containers},
                              {"streams", streams},
                              {"findings", findings}});
}

}  // namespace millrace::cli
