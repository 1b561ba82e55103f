#include "waybill/change_log.hpp"

#include "support/generators.hpp"
#include "support/property.hpp"

namespace waybill::test {

TEST_CASE("an event from a database's log survives conversion to a row and back") {
  check_property("to_log_event(to_log_row(read)) == read", [] {
    LogEvent read{any_event(), *any_text(1, 20), *any_text(0, 2), *any_text(0, 2), true, true};
    read.event.id.reset();  // The store gives it.
    const LogEvent again = to_log_event(to_log_row(read));
    RC_ASSERT(again.event == read.event);
    RC_ASSERT(again.place == read.place);
    RC_ASSERT(again.flaw == read.flaw);
    RC_ASSERT(again.reference == read.reference);
    RC_ASSERT(again.has_version && again.has_max_retry_count);
  });
}

TEST_CASE("a log row without a version or a retry limit gets the defaults, and is flagged as lacking them") {
  const LogEvent read = to_log_event(to_log_row({}));
  CHECK(read.event == NewEvent{});
  CHECK_FALSE(read.has_version);
  CHECK_FALSE(read.has_max_retry_count);
}

TEST_CASE("an unreadable number or time in a log row is reported with its field name") {
  const std::string name = GENERATE("event_version", "max_retry_count", "create_time", "next_retry_time");
  CHECK(to_log_event({.fields = {{name, "soon"}}}).flaw == name + " can't be read: 'soon'");
  CHECK(to_log_event({.fields = {{LogRow::kFlaw, "its own"}, {name, "soon"}}}).flaw == "its own");
}

}  // namespace waybill::test
