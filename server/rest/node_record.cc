// SPDX-License-Identifier: Apache-2.0
#include "server/rest/node_record.h"

namespace millrace::server::rest {

NodeRecord::NodeRecord(Runtime runtime, std::string data_directory, std::string storage_directory,
                       std::string audit_directory)
    : runtime_{runtime} {
    if (!data_directory.empty()) volumes_.push_back({"data", std::move(data_directory)});
    if (!storage_directory.empty()) volumes_.push_back({"storage", std::move(storage_directory)});
    if (!audit_directory.empty()) volumes_.push_back({"audit", std::move(audit_directory)});
}

NodeRecord::Latency NodeRecord::latency_now() {
    if (appends_ == nullptr) {
        for (const telemetry::MetricAbout& metric : telemetry::all_metrics()) {
            if (metric.name == "millrace_segmentstore_append_seconds")
                appends_ = &telemetry::histogram(metric.name, metric.help);
        }
    }
    Latency now{runtime_.clock.wall_now().time_since_epoch().count(), {}};
    if (appends_ != nullptr) now.appends = appends_->snapshot();
    now.appends.counts.resize(telemetry::duration_bounds().size() + 1);
    return now;
}

void NodeRecord::sample() {
    constexpr std::size_t kSamplesMax = 61;
    if (recent_.size() == kSamplesMax) recent_.pop_front();
    recent_.push_back(latency_now());
}

Task<std::vector<NodeRecord::Volume>> NodeRecord::volumes() {
    if (std::exchange(is_measuring_, true)) co_return volumes_;
    for (Volume& volume : volumes_) {
        const Result<DiskSpace> space = co_await runtime_.disk.space(volume.directory);
        volume.space = space ? *space : DiskSpace{};
    }
    is_measuring_ = false;
    co_return volumes_;
}

}  // namespace millrace::server::rest
