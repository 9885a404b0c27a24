// SPDX-License-Identifier: Apache-2.0
//
// Wraps the service's calls as RPC handlers for serialized messages, keyed by gRPC method name.
#pragma once

#include <map>
#include <string>

#include "common/rpc/rpc.h"
#include "controller/service/service.h"

namespace millrace::controller::tables {
class TableService;
}  // namespace millrace::controller::tables

namespace millrace::controller::service {

// `service` outlives every call of every handler.
std::map<std::string, rpc::Handler> handlers(Service& service);
std::map<std::string, rpc::Handler> handlers(tables::TableService& service);

// Answers any unknown call with UNIMPLEMENTED and a message that names the call.
rpc::Handler otherwise();

}  // namespace millrace::controller::service
