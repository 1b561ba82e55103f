#pragma once
// A window that a test fills and looks into while a sender works.

#include <algorithm>
#include <functional>
#include <list>
#include <map>
#include <string>

#include "support/patience.hpp"
#include "waybill/sender.hpp"

namespace waybill::test {

/// Unlike a relay's window, it gives nothing back by itself. Thread-confined.
class PlayedWindow final : public IWindow {
 public:
  void add(Event event, Duration budget = kForever) {
    Entry& entry = entries_.emplace_back(Entry{std::move(event)});
    entry.delivery = {&entry.event, budget};
  }
  /// Lets the transport's sender work until the event has an outcome. Returns false if it gets none.
  [[nodiscard]] bool run_until_ended(ITransport& transport, const std::string& event_no) {
    return eventually([&] {
      transport.window_sender()->advance(*this, kInterruptLook);
      return ended.contains(event_no);
    });
  }
  [[nodiscard]] std::ptrdiff_t under_way() const {
    return std::count_if(entries_.begin(), entries_.end(), [](const Entry& one) { return one.has_begun; });
  }

  BegunEvent* begin_next() override {
    for (auto one = entries_.begin(); one != entries_.end(); ++one)
      if (!one->has_begun && std::none_of(entries_.begin(), one, [&](const Entry& earlier) {
            return same_aggregate(earlier.event, one->event);
          }))
        return one->begin();
    return nullptr;
  }
  BegunEvent* begin_follower(BegunEvent& last) override {
    const auto next = std::find_if(std::next(find(last)), entries_.end(),
                                   [&](const Entry& one) { return same_aggregate(one.event, *last.event); });
    return next == entries_.end() ? nullptr : next->begin();
  }
  void end(BegunEvent& delivery, Outcome outcome) override {
    if (on_end) on_end(outcome);
    ended[delivery.event->event_no] = std::move(outcome);
    entries_.erase(find(delivery));
  }
  void put_back(BegunEvent& delivery) override { find(delivery)->has_begun = false; }

  std::map<std::string, Outcome> ended;  ///< The keys are event numbers.
  std::function<void(const Outcome&)> on_end;

 private:
  struct Entry {
    Event event;
    BegunEvent delivery{};
    bool has_begun{false};

    BegunEvent* begin() {
      has_begun = true;
      return &delivery;
    }
  };

  std::list<Entry>::iterator find(const BegunEvent& delivery) {
    return std::find_if(entries_.begin(), entries_.end(), [&](const Entry& one) { return &one.delivery == &delivery; });
  }

  std::list<Entry> entries_;
};

}  // namespace waybill::test
