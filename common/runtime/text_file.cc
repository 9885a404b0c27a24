// SPDX-License-Identifier: Apache-2.0
#include "common/runtime/text_file.h"

namespace millrace {

Task<Result<std::string>> load_text_file(Disk& disk, std::string path, std::size_t bytes_max) {
    MR_CO_TRY(const std::unique_ptr<File> file, co_await disk.open(path, {}));
    MR_CO_TRY(const std::uint64_t size, co_await file->size());
    if (size > bytes_max) co_return file_too_large(path, bytes_max);
    ByteBuffer bytes(size);
    MR_CO_TRY(const std::size_t count, co_await file->read_at(0, bytes.mutable_view()));
    Result<std::string> text = decode_text(as_text(bytes.view().first(count)));
    if (!text) co_return std::move(text).error().while_doing("'" + path + "'");
    co_return text;
}

}  // namespace millrace
