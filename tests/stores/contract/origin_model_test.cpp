// Senders that number alike, against a model: a set of (sender, number).

#include <map>
#include <utility>

#include "support/property.hpp"
#include "waybill/backends/memory.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/origin.hpp"

namespace waybill::test {
namespace {

/// Senders 0 and 1 differ in their origin alone, 2 and 3 in their source, 4 and 5 in their time. Senders 6 and 7
/// are copies of 0: they have its origin, and other times.
NewEvent sent_by(int sender, int number) {
  NewEvent event;
  event.event_no = "S" + std::to_string(number);
  event.aggregate_type = event.aggregate_id = event.event_type = event.event_payload = "1";
  event.create_time = Timestamp{Duration{1 + (sender < 4 ? 0 : sender)}};
  if (sender == 2 || sender == 3) event.event_source = std::to_string(sender);
  mark_received(event, sender < 2 ? std::to_string(sender) : sender < 6 ? "" : "0");
  return event;
}

TEST_CASE("events from several senders are stored once per sender and event number, in arrival order", "[once]") {
  check_property("whatever the batches and repetitions", [] {
    const auto store = receive_by_sender(make_memory_repository());
    std::map<std::pair<int, int>, std::int64_t> ids;
    std::int64_t last = 0;
    for (int round = 0; round < 5; ++round) {
      std::vector<std::pair<int, int>> keys;
      std::vector<NewEvent> batch;
      for (int left = *rc::gen::inRange(1, 9); left > 0; --left) {
        keys.push_back({*rc::gen::element(0, 1, 2, 3, 4, 5, 6, 7), *rc::gen::element(1, 2, 3)});
        batch.push_back(sent_by(keys.back().first, keys.back().second));
      }
      const auto results = store->append(batch);
      for (std::size_t at = 0; at < keys.size(); ++at) {
        const auto known = ids.emplace(keys[at], results[at].id);
        RC_ASSERT(results[at].status == (known.second ? AppendStatus::inserted : AppendStatus::duplicate));
        RC_ASSERT((known.second ? results[at].id > last : results[at].id == known.first->second));
        if (known.second) last = results[at].id;
      }
    }
  });
}

/// Another process appends between the look and the write.
class OvertakenStore final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;
  std::vector<AppendResult> append(std::span<const NewEvent> events) override {
    (void)inner_->append(std::vector{sent_by(0, 1)});
    return inner_->append(events);
  }
};

TEST_CASE("two senders that store the same event number at the same moment each get their event", "[once]") {
  const int sender = GENERATE(0, 1, 2, 4, 6);
  const auto store = receive_by_sender(std::make_unique<OvertakenStore>(make_memory_repository()));
  const auto results = store->append(std::vector{sent_by(sender, 1), sent_by(0, 1)});
  CHECK(results[0].status == (sender == 0 ? AppendStatus::duplicate : AppendStatus::inserted));
  CHECK(results[1].status == AppendStatus::duplicate);
  CHECK(store->query({}, {}).size() == (sender == 0 ? 1 : 2));
}

}  // namespace
}  // namespace waybill::test
