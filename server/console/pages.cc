// SPDX-License-Identifier: Apache-2.0
#include "server/console/pages.h"

#include <string>

// The bundle is one string of over 64 KiB, which Clang takes.
#pragma clang diagnostic push
#pragma clang diagnostic ignored "-Woverlength-strings"
#include "server/console/embedded_files.h"
#pragma clang diagnostic pop

namespace millrace::server {
namespace {

constexpr std::string_view kFolder = "/console/";

// The browser runs only the console's own script, and refuses to turn any string into markup. No other site may show
// the console in a frame, where a user could be tricked into a click.
constexpr const char* kSecurityPolicy =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; "
    "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

const char* content_type_of(std::string_view name) {
    if (name.ends_with(".js")) return "text/javascript; charset=utf-8";
    if (name.ends_with(".css")) return "text/css; charset=utf-8";
    if (name.ends_with(".svg")) return "image/svg+xml";
    return "text/html; charset=utf-8";
}

}  // namespace

std::optional<telemetry::HttpResponse> console_page(std::string_view path) {
    // The location is relative, so that the console also works below a proxy's prefix.
    if (path == "/" || path == "/console") {
        return telemetry::HttpResponse{
            .status = 302, .body = "The console is at /console/\n", .headers = {{"Location", "console/"}}};
    }
    if (!path.starts_with(kFolder)) return std::nullopt;
    if (kEmbeddedFiles.empty()) {
        return telemetry::HttpResponse{
            .status = 404,
            .body =
                "This millrace was built without the web console. To include it, install esbuild "
                "(scripts/install-build.sh does), leave MILLRACE_CONSOLE on, and build again.\n"};
    }
    const std::string_view name = path == kFolder ? "index.html" : path.substr(kFolder.size());
    for (const EmbeddedFile& file : kEmbeddedFiles) {
        if (file.name != name) continue;
        return telemetry::HttpResponse{
            .content_type = content_type_of(name),
            .body = std::string{file.bytes},
            .headers = {{"Content-Security-Policy", kSecurityPolicy}, {"Referrer-Policy", "no-referrer"}}};
    }
    return telemetry::HttpResponse{.status = 404, .body = "The console has no such file. It starts at /console/\n"};
}

}  // namespace millrace::server
