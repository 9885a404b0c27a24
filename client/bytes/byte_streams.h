// SPDX-License-Identifier: Apache-2.0
//
// Creates the public byte writer and byte reader. Any thread except the client's.
#pragma once

#include <memory>

#include "client/client_core.h"
#include "millrace/byte_stream.h"

namespace millrace::client {

Result<std::unique_ptr<ByteWriter>> make_byte_writer(ClientCore& client, const StreamName& stream);
Result<std::unique_ptr<ByteReader>> make_byte_reader(ClientCore& client, const StreamName& stream);

}  // namespace millrace::client
