#pragma once
// Delivery records as relays of release 0.6.0 have stored them. The product only reads them.

#include <array>
#include <charconv>
#include <span>
#include <string>
#include <vector>

#include "core/internal/store_services.hpp"
#include "core/internal/write_once_table.hpp"

namespace waybill::test {

/// Stores a record which says that these events, whose ids ascend, were sent and delivered at `time`. Returns its name.
inline std::string leave_delivery_record(IEventRepository& store, const std::vector<Event>& events, Timestamp time) {
  const auto base36 = [](std::int64_t number) {
    std::array<char, 16> digits{};
    return std::string(digits.data(), std::to_chars(digits.data(), digits.data() + digits.size(), number, 36).ptr);
  };
  const std::string micros = std::to_string(time.time_since_epoch().count());
  std::string text = "1 " + micros;
  std::int64_t last = 0;
  for (const Event& event : events) {
    text += event.id - last == 1 ? " " : ' ' + base36(event.id - last) + ':';
    text += base36(fingerprint_of_number(event.event_no, event.version));
    last = event.id;
  }
  std::string name =
      "delivered " + micros + '.' + std::to_string(events.at(0).id) + ' ' + std::to_string(events.size());
  store.set_note(name, text);
  return name;
}

inline std::vector<std::string> delivery_records(IEventRepository& store) {
  return store.services().write_once_table()->note_names("delivered ");
}

}  // namespace waybill::test
