#pragma once
// How the test kit puts times of the machine's clock on the test's. This header is internal to Waybill.
//
// The code under test may compute a time from either clock, and the value does not say from which. Guessing by the
// nearer clock would make a test depend on the day on which it runs. So each clock has an era of its own.

#include <chrono>
#include <span>
#include <vector>

#include "waybill/forwarding_repository.hpp"
#include "waybill/time.hpp"

namespace waybill::detail {

/// Earlier times are by the machine's clock, and later ones by the test's.
inline constexpr Timestamp kTestEra{Day{std::chrono::year{2100} / 1 / 1}};

/// What the two clocks showed when the code under test wrote a time.
struct ClockReadings {
  Timestamp test{};
  Timestamp machine{SystemClock{}.now()};

  /// A time of the machine keeps its distance from "now". If the test has set its clock into the machine's era, the
  /// two can't be told apart, and every time stays as it is.
  [[nodiscard]] Timestamp test_time_of(Timestamp time) const {
    return time < kTestEra && test >= kTestEra ? time + (test - machine) : time;
  }
};

/// A connection that puts the times of appended events on its store's clock. Thread-compatible.
class TestTimeRepository final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;

  std::vector<AppendResult> append(std::span<const NewEvent> events) override {
    return inner_->append(in_test_time(events));
  }
  std::vector<AppendResult> append_if_room(std::span<const NewEvent> events) override {
    return inner_->append_if_room(in_test_time(events));
  }

 private:
  [[nodiscard]] std::vector<NewEvent> in_test_time(std::span<const NewEvent> events) {
    const ClockReadings clocks{.test = now()};
    std::vector<NewEvent> copies(events.begin(), events.end());
    for (NewEvent& event : copies) {
      if (event.next_retry_time) event.next_retry_time = clocks.test_time_of(*event.next_retry_time);
      if (event.create_time) event.create_time = clocks.test_time_of(*event.create_time);
    }
    return copies;
  }
};

}  // namespace waybill::detail
