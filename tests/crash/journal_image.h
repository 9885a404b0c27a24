// SPDX-License-Identifier: Apache-2.0
//
// Generates disk images of a journal, grouped in classes: the states that a crash can leave at each moment of a
// recorded run (a "life"), and damage to synced files.
// Thread rule: pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "tests/crash/journal_life.h"
#include "tests/crash/journal_session.h"

namespace millrace::crash {

enum class ImageClass : std::uint8_t {
    // Crash states. Recovery must succeed and keep all guarantees.
    kPrefix,  // the unsynced writes up to some block, with all names or none
    kSubset,  // every subset of the last blocks
    kTear,    // the last write loses its first or last sectors, one sector, or all but one
    kSector,  // a block becomes zeros, ones, noise, or a copy of its neighbour
    kNames,   // every subset of the last file creations, renames and removals
    kCache,   // only the process dies, so recovery sees data that is only in the page cache
    kAgain,   // recovery itself crashes, at each possible moment
    // Damage to synced files. Recovery must either name the damaged file or keep all guarantees.
    kFlip,  // one bit is flipped
    kCut,   // a file has the wrong length
    kSwap,  // two files have each other's contents, or one is missing
    kCount
};
std::string_view name_of(ImageClass kind);

// The meaning of `a` and `b` depends on the class.
struct ImageSpec {
    ImageClass kind = ImageClass::kPrefix;
    std::uint32_t life = 0;
    std::uint32_t point = 0;
    std::uint32_t a = 0;
    std::uint32_t b = 0;
};

// A change that is in the page cache only.
struct CachedChange {
    DiskEvent event;
    std::string path;         // the file that it changes
    sim::SparseBytes synced;  // for a new file: the contents synced before its name
};

struct JournalImage {
    sim::SimDisk::Image platters;
    std::vector<CachedChange> cached;
    Bounds bounds;
    // The files that the test damaged. If there are none, any failure is the journal's fault.
    std::vector<std::string> damaged;
    std::string damage;    // a description of the damage
    bool missing = false;  // one of the damaged files is missing
    Losses losses;
    std::optional<UnreadableEntry> unreadable;
};

class JournalImages {
public:
    // `lives` must outlive this object.
    explicit JournalImages(const std::vector<JournalLife>& lives) : lives_{lives} {}

    // Lists all possible images.
    std::vector<ImageSpec> all() const;
    // Orders the specs so that every prefix samples all classes, lives and moments.
    static void shuffle(std::vector<ImageSpec>& specs);
    // Returns nothing if a planted mistake prevented the start of the process that should crash.
    std::optional<JournalImage> make(const ImageSpec& spec) const;

private:
    const std::vector<JournalLife>& lives_;
};

// The result of starting twice on an image. `violation` is empty if both starts behaved correctly.
struct Verdict {
    std::string violation;
    bool refused = false;  // recovery correctly refused to start
};
Verdict judge(const JournalImage& image);

}  // namespace millrace::crash
