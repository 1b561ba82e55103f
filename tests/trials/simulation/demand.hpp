#pragma once
// How the auditor says no.

#include "simulation/auditor.hpp"

namespace waybill::simulation {

/// `text` is only made when the promise was broken.
template <class Text>
void demand(bool kept, const char* check, const Text& text) {
  if (!kept) throw Violation{check, text()};
}

/// For demand(): the event's number and what is wrong with it.
[[nodiscard]] inline auto about(const Account& account, const char* what) {
  return [&account, what] { return account.given.event_no + what; };
}

[[nodiscard]] inline bool same_content(const EventContent& a, const EventContent& b) {
  return a.event_no == b.event_no && a.aggregate_type == b.aggregate_type && a.aggregate_id == b.aggregate_id &&
         a.event_type == b.event_type && a.topic == b.topic && a.event_payload == b.event_payload;
}

}  // namespace waybill::simulation
