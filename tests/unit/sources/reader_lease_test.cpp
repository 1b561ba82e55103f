#include "features/log/reader_lease.hpp"

#include "support/catch.hpp"

namespace waybill::test {

TEST_CASE("a standby starts reading only after the previous reader's lease has expired") {
  using std::chrono::milliseconds;
  input::ReaderLease first;
  input::ReaderLease second;
  first.note_confirmed(milliseconds{1000}, milliseconds{2500});
  second.note_other_reader();
  second.note_confirmed(milliseconds{100}, milliseconds{1000});
  for (Duration now = milliseconds{1000}; now < milliseconds{6000}; now += milliseconds{50})
    CHECK(first.is_valid(now) != second.may_read(now));
}

}  // namespace waybill::test
