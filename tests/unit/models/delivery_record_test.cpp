// The reader of the delivery records that relays of 0.6.0 have left, against a plain list of what was delivered.

#include "engine/write_once/delivery_record.hpp"

#include <set>
#include <sstream>

#include "models/trial.hpp"
#include "support/delivery_records.hpp"
#include "waybill/write_once.hpp"

namespace waybill::test {
namespace {

void apply_records(IEventRepository& store) {
  write_once::DeliveryRecordReader reader;
  for (reader.start(); reader.is_reading();) reader.step(store, kNow, false);
  REQUIRE(reader.locked().empty());
  REQUIRE(delivery_records(store).empty());
}

}  // namespace

TEST_CASE("a delivery record with any damaged word is discarded whole, so that its events are delivered again") {
  for_each_seed(300, [](Dice& dice) {
    MemoryStore memory;
    const Ids ids = memory.append(dice, 9);
    const std::vector events{memory.row(ids[2]), memory.row(ids[3]), memory.row(ids[7])};
    const std::string name = leave_delivery_record(*memory.store, events, kNow);
    std::istringstream whole(memory.store->note(name).value());
    const std::size_t damaged = dice.below(6);  // There are five words, so one record in six stays whole.
    std::string text;
    std::string word;
    for (std::size_t at = 0; whole >> word; ++at) {
      if (at == damaged)
        word = at == 0 ? dice.word({"2", "x"})
                       : dice.word({"?", "0:a", "-1:a", ":a", "4:", "4:zzzzzzz", "1y2p0ij32e8e7:a", "a b"});
      text += (text.empty() ? "" : " ") + word;
    }
    CAPTURE(text);
    memory.store->set_note(name, text);
    apply_records(*memory.store);
    REQUIRE(memory.store->stats({}).of(Status::succeeded) == (damaged == 5 ? 3 : 0));
  });
}

TEST_CASE("writing the rows of delivery records finishes the events that were delivered, and no others") {
  for_each_seed(100, [](Dice& dice) {
    MemoryStore memory;
    IEventRepository& store = *memory.store;
    const Ids ids = memory.append(dice, 30);
    std::vector<std::vector<Event>> records(1 + dice.below(6));
    std::set<Id> delivered;
    for (Event event : dice.some_of(all_events(store), 80)) {
      if (dice.percent(15))
        event.event_no = "an earlier event with this id";
      else
        delivered.insert(event.id);
      dice.pick(records).push_back(event);
    }
    for (const std::vector<Event>& record : records)
      if (!record.empty()) leave_delivery_record(store, record, kNow - 1s * dice.between(0, 9));
    for (const Id id : dice.some_of(ids, 20)) memory.cancel(id);

    const std::vector<Event> before = all_events(store);
    apply_records(store);
    for (const Event& event : before) {
      const bool has_arrived = delivered.contains(event.id);
      const Event after = memory.row(event.id);
      REQUIRE(after.publish_status == (has_arrived && is_new_event(event) ? Status::succeeded : event.publish_status));
      REQUIRE(is_cancelled_too_late(store, after) == (has_arrived && !is_new_event(event)));
    }
  });
}

}  // namespace waybill::test
