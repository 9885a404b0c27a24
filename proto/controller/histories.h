// SPDX-License-Identifier: Apache-2.0
//
// How a client asks for a stream's histories (docs/formats/positions.md). Constants; any thread.
#pragma once

namespace millrace::proto {

// If the request of getStreamConfiguration has this added field, the reply has it too, with a records::Histories.
inline constexpr int kHistoriesField = 1040;

}  // namespace millrace::proto
