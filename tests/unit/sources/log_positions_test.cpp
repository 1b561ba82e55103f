// The positions of a log's source, beside a model that numbers the batches.

#include "features/log/log_positions.hpp"

#include "support/property.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;
using input::LogProgress;

std::size_t any_below(std::size_t end) { return *rc::gen::resize(100, rc::gen::inRange<std::size_t>(0, end)); }

/// A position is the number of batches before it.
struct BatchModel {
  input::LogPositions& positions;
  std::vector<LogProgress> batches{LogProgress{}};
  std::size_t stored{0};
  std::size_t saved{0};
  Duration now{1h};
  Duration saved_at{0};

  void read_or_store() {
    now += *rc::gen::element<Duration>(0ms, 300ms, 4s);
    if (any_below(2) == 0) {
      positions.note_stored();
      stored = batches.size() - 1;
      return;
    }
    positions.note_received(std::to_string(batches.size()), any_below(3), any_below(10) == 0);
    batches.push_back(positions.received());
  }

  /// Saves as a source does. `safe` is the last batch whose events would outlast a crash.
  void save_and_check(std::size_t safe) {
    if (positions.is_save_due(now)) {
      positions.note_saved(now);
      if (std::exchange(saved, safe) != safe) saved_at = now;
    }
    RC_ASSERT(positions.saved().position == batches[saved].position);
    RC_ASSERT(batches[saved].forced_save_count == batches[safe].forced_save_count);
    RC_ASSERT(batches[saved].row_count == batches[safe].row_count || now - saved_at < 1s);
    RC_ASSERT(saved == safe || now - saved_at < 10s);
  }
};

TEST_CASE("with a durable store, the saved log position follows the stored events and never passes them") {
  check_property("as the model", [] {
    input::DurablePositions positions;
    BatchModel model{positions};
    for (int step = 0; step < 60; ++step) {
      model.read_or_store();
      model.save_and_check(model.stored);
    }
  });
}

TEST_CASE("with a memory store, the saved log position never passes an undelivered event or undeleted row") {
  check_property("as the model", [] {
    const bool deletes_rows = *rc::gen::arbitrary<bool>();
    input::StraightThroughPositions positions(deletes_rows);
    BatchModel model{positions};
    std::size_t delivered = 0;
    std::size_t deleted = 0;
    for (int step = 0; step < 60; ++step) {
      model.read_or_store();
      delivered += any_below(model.stored - delivered + 1);
      positions.note_delivered(model.batches[delivered]);
      if (deletes_rows && any_below(3) == 0) {
        positions.note_rows_deleted();
        deleted = delivered;
      }
      model.save_and_check(deletes_rows ? deleted : delivered);
    }
  });
}

TEST_CASE("a log position is saved once a second while rows arrive, and every ten seconds otherwise") {
  const bool has_rows = GENERATE(false, true);
  input::DurablePositions positions;
  int saves = 0;
  for (Duration now = 1h; now < 1h + 1min; now += 100ms) {
    positions.note_received(std::to_string(now.count()), has_rows ? 1 : 0, false);
    positions.note_stored();
    if (!positions.is_save_due(now)) continue;
    positions.note_saved(now);
    ++saves;
  }
  CHECK(saves == (has_rows ? 60 : 6));
}

TEST_CASE("a reconnecting reader resumes from the stored position only if another reader has changed it") {
  input::DurablePositions positions;
  positions.on_metadata_written("1");
  positions.note_received("2", 1, false);
  positions.on_metadata_read("1");
  CHECK(positions.received().position == "2");
  positions.on_metadata_read("9");
  CHECK(positions.received().position == "9");
  CHECK(positions.safe_to_save().position == "9");
}

TEST_CASE("delivery progress is reported to the log every ten seconds until it reaches the saved position") {
  input::DurablePositions positions;
  CHECK_FALSE(positions.is_report_due(1h));
  positions.note_received("1", 5, false);
  positions.note_stored();
  positions.note_saved(1h);
  CHECK(positions.is_report_due(1h));
  positions.note_reported({}, 1h);
  CHECK_FALSE(positions.is_report_due(1h + 9s));
  CHECK(positions.is_report_due(1h + 10s));
  positions.note_reported(positions.saved(), 2h);
  CHECK_FALSE(positions.is_report_due(3h));
}

}  // namespace
}  // namespace waybill::test
