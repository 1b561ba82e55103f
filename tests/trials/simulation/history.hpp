#pragma once
// What happened in a run: lines for a reader, and counts of what came up at all.

#include <cstddef>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "simulation/clock.hpp"

namespace waybill::simulation {

class History {
 public:
  /// Takes one line; empty when nobody reads: then no line is made either.
  using Reader = std::function<void(const std::string&)>;

  explicit History(Reader reader = {}) : reader_(std::move(reader)) {}

  /// `text` makes the line's end; it is only called when somebody reads.
  template <class Text>
  void tell(std::string_view who, const Text& text) {
    if (reader_) reader_(in_seconds(elapsed()) + "  " + std::string(who) + "  " + text());
  }
  void stop_telling() { reader_ = nullptr; }
  /// `what` has static lifetime.
  void count(std::string_view what) { ++counts_[what]; }
  [[nodiscard]] const std::map<std::string_view, std::size_t>& counts() const noexcept { return counts_; }

 private:
  Reader reader_;
  std::map<std::string_view, std::size_t> counts_;
};

}  // namespace waybill::simulation
