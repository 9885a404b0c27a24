// SPDX-License-Identifier: Apache-2.0
//
// Describes a stream in JSON, for the command line and the REST API. Pure.
#pragma once

#include <string>

#include "cli/heatmap_view.h"
#include "millrace/stream_manager.h"

namespace millrace::cli {

std::string description_json(const StreamName& name, const StreamDescription& stream);
std::string heatmap_json(const StreamName& name, const HeatmapView& view);

}  // namespace millrace::cli
