// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/grpc/connect_failure.h"

namespace millrace::rpc {

bool is_not_grpc(std::string_view library_text) {
    return library_text.find("Failed parsing HTTP/2") != std::string_view::npos ||
           library_text.find("http1.x") != std::string_view::npos;
}

std::string connect_failure(const std::string& address, std::string_view library_text) {
    const auto says = [&](std::string_view part) { return library_text.find(part) != std::string_view::npos; };
    if (says("Connection refused")) return "nothing listens at " + address + " (connection refused)";
    if (is_not_grpc(library_text)) return "the server at " + address + " does not speak gRPC; is the port wrong?";
    if (says("before receiving SETTINGS frame")) {
        return "the server at " + address +
               " accepts connections but does not respond; is the port wrong, or does the server hang?";
    }
    if (says("handshaker shutdown") || says("timed out")) {
        return "nothing answers at " + address + "; is the machine off, or does a firewall drop the packets?";
    }
    if (says("Socket closed") || says("Connection reset"))
        return "the connection to " + address + " broke; did the server stop, or is the port wrong?";
    return address + " cannot be reached: " + std::string{library_text};
}

}  // namespace millrace::rpc
