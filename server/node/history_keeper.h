// SPDX-License-Identifier: Apache-2.0
//
// Keeps a cluster's history record in ZooKeeper (docs/formats/storage-directory.md#the-history-of-a-storage).
#pragma once

#include <functional>
#include <memory>

#include "common/metadata/metadata_store.h"
#include "segmentstore/storage/history/history_record.h"

namespace millrace::server {

// `session` returns the current session, in which /cluster exists.
std::unique_ptr<storage::HistoryKeeper> keep_history_in_zookeeper(
    std::function<std::shared_ptr<metadata::MetadataStore>()> session);

}  // namespace millrace::server
