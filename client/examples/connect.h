// SPDX-License-Identifier: Apache-2.0
//
// The first argument of each example: a controller's HOST:PORT, or the file of a profile for a server with security on.
#pragma once

#include <millrace/client.h>
#include <millrace/profile.h>

#include <memory>
#include <string>

inline millrace::Result<std::unique_ptr<millrace::Client>> connect_to(const std::string& server) {
    if (server.find(':') != std::string::npos) return millrace::Client::create({.controller = server});
    MR_TRY(const millrace::ClientOptions options, millrace::load_profile(server));
    return millrace::Client::create(options);
}
