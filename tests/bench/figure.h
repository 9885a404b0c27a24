// SPDX-License-Identifier: Apache-2.0
//
// One benchmark result across all rounds. It is printed with its spread and target, and logged for comparing runs.
#pragma once

#include <fstream>
#include <string>
#include <vector>

namespace millrace::bench {

struct Target {
    enum class Kind { kNone, kAtLeast, kAtMost };
    Kind kind = Kind::kNone;
    double value = 0;

    bool met_by(double figure) const;
    std::string to_string() const;
};
inline constexpr Target kNoTarget{};
constexpr Target at_least(double value) { return {Target::Kind::kAtLeast, value}; }
constexpr Target at_most(double value) { return {Target::Kind::kAtMost, value}; }

// Logs the figures as one JSON line per round's value: {scenario, figure, value}, plus {at_least} or {at_most} if there
// is a target.
class FigureLog {
public:
    // Appends to the file, or writes nothing if `path` is empty. Ends the program if the file cannot be written.
    explicit FigureLog(const std::string& path);

    void add(const std::string& scenario, const std::string& figure, double value, const Target& target);

private:
    const std::string path_;
    std::ofstream out_;
};

class Figure {
public:
    // `scenario` is the scenario's number in docs/performance.md. The log must outlive the figure.
    Figure(FigureLog& log, std::string scenario, std::string name, Target target = kNoTarget)
        : log_{log}, scenario_{std::move(scenario)}, name_{std::move(name)}, target_{target} {}

    void add(double value);
    // REQUIRES: a value was added.
    double last() const { return values_.back(); }
    // Prints the median and the spread, or nothing if no value was added.
    void print() const;

private:
    FigureLog& log_;
    const std::string scenario_;
    const std::string name_;
    const Target target_;
    std::vector<double> values_;
};

}  // namespace millrace::bench
