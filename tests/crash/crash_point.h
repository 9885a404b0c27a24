// SPDX-License-Identifier: Apache-2.0
//
// The state of a disk at a possible power failure: the durable data, plus unsynced changes that may each survive
// independently. All names belong to one directory. Thread rule: pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "tests/crash/disk_trace.h"

namespace millrace::crash {

// A part of an unsynced change that survives or is lost as a unit: a piece of a write, a whole resize or a zero fill.
struct Piece {
    std::size_t event = 0;
    std::uint64_t offset = 0;
    std::uint64_t length = 0;
};

struct CrashPoint {
    std::vector<sim::SparseBytes> contents;    // indexed by file number
    std::map<std::string, std::size_t> names;  // the durable names
    std::vector<std::size_t> unsynced;         // the indexes of the unsynced events, in order
    std::vector<std::size_t> unsynced_names;
};

// Returns a crash point for every prefix of the trace, including the empty one.
std::vector<CrashPoint> crash_points(const DiskTrace& trace);

// The pieces of the unsynced changes, in order. `bytes` is a power of two.
std::vector<Piece> pieces_of(const DiskTrace& trace, const CrashPoint& point, std::uint64_t bytes);

// Builds a disk image from a crash point by adding surviving pieces and names. The trace must outlive it.
class ImageBuilder {
public:
    ImageBuilder(const DiskTrace& trace, CrashPoint point) : trace_{trace}, point_{std::move(point)} {}

    void survive(const Piece& piece) { write(piece, {}); }
    // Writes `instead` in place of the piece. REQUIRES: the piece belongs to a write, and `instead` has its length.
    void garble(const Piece& piece, ByteView instead) { write(piece, instead); }
    // `event` must be in unsynced_names.
    void survive_name(std::size_t event);
    sim::SimDisk::Image image() const;

private:
    void write(const Piece& piece, ByteView instead);

    const DiskTrace& trace_;
    CrashPoint point_;
};

}  // namespace millrace::crash
