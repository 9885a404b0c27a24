// SPDX-License-Identifier: Apache-2.0
//
// The durable state of a SimDisk. Tests can build or edit an image freely and install it with SimDisk::load(). Copies
// share pages, so thousands of images of one disk are cheap.
// Thread rule: one thread.
#pragma once

#include <map>
#include <set>
#include <string>

#include "common/sim/sim_disk.h"
#include "common/sim/sparse_bytes.h"

namespace millrace::sim {

struct SimDisk::Image {
    std::map<std::string, SparseBytes> files;  // keyed by full path
    std::set<std::string> directories;         // includes all ancestors except "/"
};

}  // namespace millrace::sim
