// SPDX-License-Identifier: Apache-2.0
//
// The heatmap as SVG, below a chart of the whole stream's rate and segment count. All cells of one colour form one
// path, which keeps the largest picture below 1 MB.
#include <algorithm>
#include <cmath>
#include <map>
#include <sstream>

#include "cli/render/heatmap_view.h"

namespace millrace::cli {
namespace {

class HeatmapSvg {
public:
    explicit HeatmapSvg(const HeatmapView& view) : view_{view}, limit_{view.heat_limit()} {}

    std::string draw() {
        out_ << R"(<svg xmlns="http://www.w3.org/2000/svg" width="960" height="600" viewBox="0 0 960 600" role="img" )"
             << R"(font-family="Helvetica,Arial,sans-serif" font-size="12" fill="#4b5563">)" << "\n<title>"
             << escaped("Load of " + view_.title + " by key range and time: " + view_.summary()) << "</title>\n"
             << R"(<rect width="960" height="600" rx="8" fill="#fff"/>)" << '\n';
        label(kLeft, 32, "start", view_.title, R"( font-size="18" font-weight="bold" fill="#111827")");
        label(kLeft, 52, "start", view_.summary());
        chart();
        cells();
        borders();
        axes();
        legend();
        out_ << "</svg>\n";
        return out_.str();
    }

private:
    using Band = HeatmapView::Band;
    using Column = HeatmapView::Column;

    static constexpr int kLeft = 72;
    static constexpr int kRight = 824;
    static constexpr int kChartTop = 88;
    static constexpr int kChartBottom = 168;
    static constexpr int kTop = 192;
    static constexpr int kBottom = 544;
    static constexpr int kColours = 44;
    static constexpr const char* kAxisStyle = R"(stroke="#9ca3af" shape-rendering="crispEdges")";

    static std::string escaped(const std::string& text) {
        std::string result;
        for (const char c : text)
            result += c == '<' || c == '&' ? "&#" + std::to_string(int{c}) + ";" : std::string(1, c);
        return result;
    }
    static int between(int from, int to, double share) {
        return static_cast<int>(std::lround(std::lerp(from, to, share)));
    }
    int x_of(std::int64_t ms) const { return between(kLeft, kRight, view_.place_of(ms)); }
    static int y_of(double key) { return between(kTop, kBottom, key); }

    // Helpers that format SVG path commands.
    static std::string move_to(int x, int y) { return "M" + std::to_string(x) + " " + std::to_string(y); }
    static std::string across(int x) { return "H" + std::to_string(x); }
    static std::string down(int y) { return "V" + std::to_string(y); }
    static std::string box(int left, int top, int right, int bottom) {
        return move_to(left, top) + across(right) + down(bottom) + across(left) + "z";
    }

    void path(const std::string& commands, const std::string& style) {
        if (!commands.empty()) out_ << "<path " << style << " d=\"" << commands << "\"/>\n";
    }
    void fill(const std::string& commands, int colour) {
        const auto [red, green, blue] = heat_colour(colour / (kColours - 1.0));
        path(commands, "fill=\"rgb(" + std::to_string(red) + "," + std::to_string(green) + "," + std::to_string(blue) +
                           ")\" shape-rendering=\"crispEdges\"");
    }
    void label(int x, int y, const char* anchor, const std::string& text, const char* style = "") {
        out_ << "<text x=\"" << x << "\" y=\"" << y << "\" text-anchor=\"" << anchor << '"' << style << '>'
             << escaped(text) << "</text>\n";
    }
    void upright_label(int x, const std::string& text) {
        label(-(kTop + kBottom) / 2, x, "middle", text, " transform=\"rotate(-90)\"");
    }

    void chart() {
        constexpr const char* kRateText = R"( fill="#c2410c")";
        constexpr const char* kCountText = R"( fill="#481c76")";
        double rate_limit = 0;
        double count_limit = 0;
        for (const Column& column : view_.columns) {
            rate_limit = std::max(rate_limit, view_.total_rate(column));
            count_limit = std::max(count_limit, static_cast<double>(segments_in(column)));
        }
        rate_limit = axis_limit(rate_limit);
        count_limit = 2 * std::ceil(axis_limit(count_limit) / 2);  // the middle label is a whole number
        for (const double share : {0.0, 0.5, 1.0}) {
            const int y = between(kChartBottom, kChartTop, share);
            path(move_to(kLeft, y) + across(kRight), R"(stroke="#e5e7eb" shape-rendering="crispEdges")");
            label(kLeft - 8, y + 4, "end", short_number(share * rate_limit), kRateText);
            label(kRight + 8, y + 4, "start", short_number(share * count_limit), kCountText);
        }
        std::string rates = move_to(kLeft, kChartBottom);
        std::string counts;
        for (const Column& column : view_.columns) {
            const std::string to_end = across(x_of(column.end_ms));
            const int count_y =
                between(kChartBottom, kChartTop, static_cast<double>(segments_in(column)) / count_limit);
            rates += down(between(kChartBottom, kChartTop, view_.total_rate(column) / rate_limit)) + to_end;
            counts += (counts.empty() ? move_to(kLeft, count_y) : down(count_y)) + to_end;
        }
        path(rates + down(kChartBottom) + "z", R"(fill="#f8923e" fill-opacity=".5")");
        path(counts, R"(fill="none" stroke="#481c76" stroke-width="2" stroke-linejoin="round")");
        label(kLeft, kChartTop - 8, "start", view_.unit() + ", whole stream", kRateText);
        label(kRight, kChartTop - 8, "end", "segments", kCountText);
    }

    // Each cell has at least one pixel and hotter cells lie on top, so that a single hot key stays visible.
    void cells() {
        std::map<int, std::string> by_colour;
        for (const Column& column : view_.columns) {
            const int left = x_of(column.begin_ms);
            const int right = std::max(left + 1, x_of(column.end_ms));
            for (const Band& band : column.bands) {
                const int top = y_of(band.keys.low);
                const int colour = between(0, kColours - 1, std::min(1.0, view_.heat(band) / limit_));
                by_colour[colour] += box(left, top, right, std::max(top + 1, y_of(band.keys.high)));
            }
        }
        by_colour[0] = box(kLeft, kTop, kRight, kBottom);
        for (const auto& [colour, boxes] : by_colour) fill(boxes, colour);
    }

    // Draws the left and top edges of each key range once, for as long as the range lasts.
    void borders() {
        std::string lines;
        for (auto column = view_.columns.begin(); column != view_.columns.end(); ++column) {
            for (const Band& band : column->bands) {
                const auto lacks_band = [&](const Column& other) {
                    return std::ranges::find(other.bands, band.keys, &Band::keys) == other.bands.end();
                };
                const bool first = column == view_.columns.begin();
                if (!first && !lacks_band(*(column - 1))) continue;
                const int left = x_of(column->begin_ms);
                const int top = y_of(band.keys.low);
                lines += first ? move_to(left, top) : move_to(left, y_of(band.keys.high)) + down(top);
                if (top > kTop)
                    lines += across(x_of((std::find_if(column + 1, view_.columns.end(), lacks_band) - 1)->end_ms));
            }
        }
        path(lines, R"(fill="none" stroke="#fff" stroke-opacity=".65" shape-rendering="crispEdges")");
    }

    void axes() {
        for (const double key : {0.0, 0.25, 0.5, 0.75, 1.0}) {
            path(move_to(kLeft - 5, y_of(key)) + across(kLeft), kAxisStyle);
            label(kLeft - 8, y_of(key) + 4, "end", short_number(key));
        }
        upright_label(24, "key range (white lines are segment borders)");
        for (const HeatmapView::Tick& tick : view_.ticks(10)) {
            path(move_to(x_of(tick.ms), kBottom) + down(kBottom + 5), kAxisStyle);
            label(x_of(tick.ms), kBottom + 19, "middle", tick.label);
        }
        label((kLeft + kRight) / 2, kBottom + 42, "middle", view_.period());
    }

    void legend() {
        constexpr int kBarLeft = kRight + 24;
        constexpr int kBarRight = kBarLeft + 14;
        constexpr int kStep = (kBottom - kTop) / kColours;
        for (int colour = 0; colour < kColours; ++colour) {
            fill(box(kBarLeft, kBottom - (colour + 1) * kStep, kBarRight, kBottom - colour * kStep), colour);
        }
        const double target = view_.per_keys ? 0 : view_.policy.target_rate / limit_;
        const bool shows_target = target > 0 && target <= 1;
        if (shows_target) {
            const int y = between(kBottom, kTop, target);
            path(move_to(kBarLeft - 3, y) + across(kBarRight + 3), R"(stroke="#111827" stroke-width="2")");
            label(kBarRight + 7, y + 4, "start", "target", R"( font-weight="bold" fill="#111827")");
        }
        for (const double share : {0.0, 0.25, 0.5, 0.75, 1.0}) {
            if (shows_target && std::abs(share - target) < 0.04) continue;
            label(kBarRight + 7, between(kBottom, kTop, share) + 4, "start",
                  short_number(share * limit_) + (share == 1 ? "+" : ""));
        }
        upright_label(kBarRight + 72, view_.heat_unit());
    }

    const HeatmapView& view_;
    const double limit_;
    std::ostringstream out_;
};

}  // namespace

std::string draw_heatmap_svg(const HeatmapView& view) { return HeatmapSvg{view}.draw(); }

}  // namespace millrace::cli
