// SPDX-License-Identifier: Apache-2.0
//
// The heatmap in a terminal. Even lines show a slice of the keys. Odd lines lie between two slices, and show a rule
// where a segment border is near, so that borders never hide a rate.
#include <algorithm>
#include <cmath>

#include "cli/render/heatmap_view.h"

namespace millrace::cli {
namespace {

class HeatmapText {
public:
    HeatmapText(const HeatmapView& view, const HeatmapFrame& frame)
        : view_{view},
          frame_{frame},
          width_{std::clamp<std::size_t>(frame.columns, 40, 240) - kMargin - 2},
          slices_{frame.lines >= 40 ? 16 : 8},
          limit_{view.heat_limit()} {}

    std::string draw() const {
        std::string text = view_.title + ": " + view_.period() + "\n" + view_.summary() + "\n";
        text += margin("key 0") + glyph("┌", "+");
        for (std::size_t x = 0; x < width_; ++x) text += glyph("─", "-");
        text += '\n';
        for (int line = 0; line < 2 * slices_ - 1; ++line) text += row(line);
        return text + time_axis() + legend();
    }

private:
    static constexpr std::size_t kMargin = 9;

    const char* glyph(const char* unicode, const char* ascii) const { return frame_.unicode ? unicode : ascii; }
    static std::string margin(const std::string& label) {
        return std::string(kMargin - 1 - label.size(), ' ') + label + " ";
    }
    const char* reset() const { return frame_.colour ? "\x1b[0m" : ""; }

    std::string paint(double share, bool border) const {
        if (frame_.colour) {
            // The 256-colour palette works in more terminals than 24-bit colour does.
            constexpr std::array kPalette{233, 17, 54, 90, 126, 161, 167, 203, 208, 214, 221, 228};
            return "\x1b[" + std::string{share > 0.7 ? "30" : "97"} + ";48;5;" +
                   std::to_string(kPalette.at(level(share, kPalette.size()))) + "m" + (border ? glyph("─", "-") : " ");
        }
        constexpr std::array kBlocks{" ", "░", "▒", "▓", "█"};
        constexpr std::array kLetters{" ", ".", ":", "*", "#"};
        const std::size_t shade = level(share, kBlocks.size());
        return border ? glyph("─", "-") : glyph(kBlocks.at(shade), kLetters.at(shade));
    }

    // Only an idle range gets level 0.
    static std::size_t level(double share, std::size_t levels) {
        return static_cast<std::size_t>(std::ceil(std::min(share, 1.0) * static_cast<double>(levels - 1)));
    }

    std::size_t cell_of(std::int64_t ms) const {
        return std::min(width_ - 1, static_cast<std::size_t>(view_.place_of(ms) * static_cast<double>(width_)));
    }

    std::string row(int line) const {
        const double middle = (line + 1.0) / (2 * slices_);
        const KeyRange keys{middle - 0.5 / slices_, middle + 0.5 / slices_};
        // A cell shows its hottest band, so that a short or narrow peak stays visible.
        std::vector<double> heat(width_);
        std::vector<bool> border(width_);
        for (const HeatmapView::Column& column : view_.columns) {
            for (const HeatmapView::Band& band : column.bands) {
                if (!band.keys.overlaps(keys)) continue;
                const double top = std::clamp(std::round(band.keys.low * slices_), 1.0, slices_ - 1.0);
                for (std::size_t x = cell_of(column.begin_ms); x <= cell_of(column.end_ms - 1); ++x) {
                    heat[x] = std::max(heat[x], view_.heat(band));
                    if (band.keys.low > 0 && 2 * static_cast<int>(top) == line + 1) border[x] = true;
                }
            }
        }
        const bool labelled = (line + 1) % (slices_ / 2) == 0;
        std::string text = labelled ? margin(short_number(middle)) + glyph("┤", "+") : margin("") + glyph("│", "|");
        for (std::size_t x = 0; x < width_; ++x) text += paint(heat[x] / limit_, border[x]);
        return text + reset() + "\n";
    }

    std::string time_axis() const {
        std::vector<bool> ticked(width_);
        std::string times = margin("time");
        std::string counts = margin("segments");
        for (const HeatmapView::Tick& tick : view_.ticks(width_ / 10)) {
            const std::size_t x = cell_of(tick.ms);
            if (x + tick.label.size() > width_) break;
            ticked[x] = true;
            times.resize(kMargin + 1 + x, ' ');
            times += tick.label;
            counts.resize(kMargin + 1 + x, ' ');
            counts += std::to_string(
                segments_in(*std::ranges::upper_bound(view_.columns, tick.ms, {}, &HeatmapView::Column::end_ms)));
        }
        std::string text = margin("1") + glyph("└", "+");
        for (const bool tick : ticked) text += tick ? glyph("┬", "+") : glyph("─", "-");
        return text + "\n" + times + "\n" + counts + "\n";
    }

    std::string legend() const {
        constexpr int kCells = 12;
        std::string text = margin("0") + " ";
        for (int i = 0; i < kCells; ++i) text += paint((i + 0.5) / kCells, false);
        return text + reset() + " " + short_number(limit_) + "+ " + view_.heat_unit() + "   " + glyph("──", "--") +
               " segment border";
    }

    const HeatmapView& view_;
    const HeatmapFrame frame_;
    const std::size_t width_;
    const int slices_;
    const double limit_;
};

}  // namespace

std::string draw_heatmap_text(const HeatmapView& view, const HeatmapFrame& frame) {
    return HeatmapText{view, frame}.draw();
}

}  // namespace millrace::cli
