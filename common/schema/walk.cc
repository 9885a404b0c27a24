// SPDX-License-Identifier: Apache-2.0
#include "common/schema/walk.h"

#include "common/base/utf8.h"
#include "common/schema/json.h"

namespace millrace::schema {
namespace {

constexpr std::size_t kShownBytes = 80;
constexpr std::size_t kPathBytesMax = 300;
// Wording a fault takes about as long as this many steps.
constexpr std::size_t kFaultSteps = 16;

std::string escaped_start(std::string_view text) {
    const std::string_view start = utf8_prefix(text, kShownBytes);
    std::string json;
    if (!append_string(json, start)) return "(not UTF-8)";
    return json.substr(1, json.size() - 2) + (start.size() < text.size() ? "..." : "");
}

}  // namespace

std::string shown(std::string_view text) { return "'" + escaped_start(text) + "'"; }

bool Walk::fail(std::string why) {
    if (spend(kFaultSteps)) fault = {"", std::move(why)};
    return false;
}

bool Walk::give_up(const char* why) {
    if (!gave_up_) fault = {"", why};
    gave_up_ = true;
    steps_ = 0;
    return false;
}

bool Walk::in_field(std::string_view name) {
    if (!spend(kFaultSteps) || fault.path.size() > kPathBytesMax) return false;
    fault.path.insert(0, "." + escaped_start(name));
    return false;
}

bool Walk::in_item(std::size_t index) {
    if (!spend(kFaultSteps) || fault.path.size() > kPathBytesMax) return false;
    fault.path.insert(0, "[" + std::to_string(index) + "]");
    return false;
}

Error Walk::error() const {
    if (gave_up_) return {ErrorCode::kTooLarge, fault.why};
    if (fault.path.empty()) return invalid(fault.why);
    const std::string cut = fault.path.size() > kPathBytesMax ? "..." : "";
    return invalid("field " + cut + fault.path.substr(fault.path[0] == '.' ? 1 : 0) + ": " + fault.why);
}

}  // namespace millrace::schema
