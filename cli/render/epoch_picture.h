// SPDX-License-Identifier: Apache-2.0
//
// Draws a stream's epochs: key ranges run downwards, epochs run to the right, and each segment is a box. A box is open
// on the right if its segment continues, and on the left if the segment began before the first epoch shown. Pure
// functions; any thread.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "millrace/stream_manager.h"

namespace millrace::cli {

struct PictureFrame {
    std::size_t columns = 80;  // the picture uses at least 20
    std::size_t lines = 40;    // the picture uses at least 8
    bool unicode = true;       // box-drawing characters; otherwise + - |
    bool sealed = false;       // the stream is sealed, so the last epoch's boxes are closed on the right
};

// Draws as many of the newest epochs as fit, and omits rows evenly if there are too many. A line below the picture
// reports any omission. `epochs` holds the stream's newest epochs, oldest first; each tiles the key space.
// REQUIRES: at least one epoch.
std::string draw_epochs(const std::vector<EpochDescription>& epochs, const PictureFrame& frame);

}  // namespace millrace::cli
