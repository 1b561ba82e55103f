// A store skips the check of a payload only for the very event that carries its proof.

#include "core/internal/checked_event.hpp"

#include "backends/sqlite_fixture.hpp"

namespace waybill::test {
namespace {

std::string line_with_levels(std::size_t levels) {
  return R"({"event_no":"E","aggregate_type":"A","aggregate_id":"1","event_type":"T","event_payload":)" +
         std::string(levels, '[') + std::string(levels, ']') + "}";
}

TEST_CASE("checked events: a payload that is malformed or nested too deeply fails validation") {
  CHECK(detail::CheckedJson::of(line_with_levels(kMaxJsonDepth)).has_value());
  CHECK_FALSE(detail::CheckedJson::of(line_with_levels(kMaxJsonDepth + 1)).has_value());
  NewEvent torn = make_event("torn");
  torn.event_payload = "{";
  CHECK_THROWS_AS(detail::CheckedEvent(std::move(torn), {}), InvalidEvent);
}

TEST_CASE("checked events: a store still validates a changed copy of a validated event, and applies its own limits") {
  const std::string line = line_with_levels(10);
  detail::CheckedBatch batch;
  batch.add(detail::CheckedEvent(detail::CheckedJson::of(line).value()));
  const detail::CheckedBatch::Proof proof(batch);
  StoreFile file;
  const auto store = file.create();
  NewEvent copy = batch.events().front();
  copy.event_payload.pop_back();
  CHECK_THROWS_AS(append(*store, copy), InvalidEvent);
  file.options.limits.max_payload_bytes = 10;
  CHECK_THROWS_AS(file.open()->append(batch.events()), InvalidEvent);
  CHECK(store->append(batch.events()).front().status == AppendStatus::inserted);
}

TEST_CASE("checked events: relabelling can't change a payload, and the store validates the changed labels") {
  detail::CheckedBatch batch;
  batch.add({make_event("first"), {}});
  const auto spoil = [](NewEvent& event) {
    event.event_payload = "{";
    if (std::exchange(event.event_no, "").empty()) throw std::runtime_error("no number");
  };
  batch.relabel(0, spoil);
  CHECK_THROWS(batch.relabel(0, spoil));
  CHECK(batch.events().front().event_payload == make_event("first").event_payload);
  const detail::CheckedBatch::Proof proof(batch);
  StoreFile file;
  CHECK_THROWS_AS(file.create()->append(batch.events()), InvalidEvent);
}

}  // namespace
}  // namespace waybill::test
