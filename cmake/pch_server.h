// SPDX-License-Identifier: Apache-2.0
//
// Precompiled for the optimised code of server/ and cli/; see pch.h. A change to any of these rebuilds that code.
#pragma once

#include <boost/unordered/unordered_flat_map.hpp>
#include <nlohmann/json.hpp>

#include "cmake/pch.h"
#include "common/auth/authenticator.h"
#include "common/cluster/view.h"
#include "common/http/http_server.h"
#include "common/limits/tenants.h"
#include "common/metadata/sessions.h"
#include "common/schema/registry_terms.h"
#include "segmentstore/container/container.h"
#include "segmentstore/groups/coordinator.h"
#include "segmentstore/store/shard.h"
#include "segmentstore/topics/partitions.h"
#include "server/topics/options.h"
