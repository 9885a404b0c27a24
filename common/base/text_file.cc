// SPDX-License-Identifier: Apache-2.0
#include "common/base/text_file.h"

#include <cerrno>
#include <cstdio>
#include <memory>
#include <system_error>

#include <boost/locale/encoding_utf.hpp>

#include "common/base/lines.h"

namespace millrace {
namespace {

Error unreadable_file(const char* verb, const std::string& path, int cause) {
    if (cause == EISDIR) return Error{ErrorCode::kInvalidArgument, "'" + path + "' is a directory, not a file"};
    const ErrorCode code = cause == ENOENT || cause == ENOTDIR ? ErrorCode::kNotFound
                           : cause == EACCES || cause == EPERM ? ErrorCode::kPermissionDenied
                                                               : ErrorCode::kIo;
    return Error{code, std::string{verb} + " '" + path + "': " + std::generic_category().message(cause)};
}

}  // namespace

Result<std::string> decode_text(std::string_view bytes) {
    if (!is_utf16(bytes)) return std::string{without_byte_order_mark(bytes)};
    const Error damaged{ErrorCode::kInvalidArgument,
                        "the text begins with the mark of UTF-16, but is not valid UTF-16; save it as UTF-8"};
    if (bytes.size() % 2 != 0) return damaged;
    const std::size_t high = bytes.front() == '\xFF' ? 1 : 0;
    const auto byte = [bytes](std::size_t at) { return static_cast<unsigned char>(bytes[at]); };
    std::u16string units;
    for (std::size_t at = 2; at < bytes.size(); at += 2)
        units += static_cast<char16_t>(byte(at + high) << 8 | byte(at + 1 - high));
    try {
        return boost::locale::conv::utf_to_utf<char>(units, boost::locale::conv::stop);
    } catch (const boost::locale::conv::conversion_error&) {
        return damaged;
    }
}

Result<std::string> read_whole_file(const std::string& path, std::size_t bytes_max) {
    const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file{std::fopen(path.c_str(), "rbe"), std::fclose};
    if (!file) return unreadable_file("cannot open", path, errno);
    std::string bytes;
    while (std::feof(file.get()) == 0) {
        char chunk[16 * 1024];
        const std::size_t count = std::fread(chunk, 1, sizeof chunk, file.get());
        if (std::ferror(file.get()) != 0) {
            if (errno != EINTR) return unreadable_file("cannot read", path, errno);
            std::clearerr(file.get());
        }
        if (bytes.append(chunk, count).size() > bytes_max) return file_too_large(path, bytes_max);
    }
    return bytes;
}

Error file_too_large(const std::string& path, std::size_t bytes_max) {
    const std::string limit =
        bytes_max % (1 << 20) == 0 ? std::to_string(bytes_max >> 20) + " MiB" : with_commas(bytes_max) + " bytes";
    return Error{ErrorCode::kTooLarge, "'" + path + "' is larger than " + limit};
}

Result<std::string> load_text_file(const std::string& path, std::size_t bytes_max) {
    MR_TRY(const std::string bytes, read_whole_file(path, bytes_max));
    Result<std::string> text = decode_text(bytes);
    if (!text) return std::move(text).error().while_doing("'" + path + "'");
    return text;
}

}  // namespace millrace
