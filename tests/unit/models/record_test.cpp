// The texts in which a store keeps its subscriptions and an event's recipients, against the values that they stand for.

#include <algorithm>
#include <map>

#include "features/subscriptions/fan_out_record.hpp"
#include "models/trial.hpp"

namespace waybill::test {
namespace {

using subscribed::Recipients;

/// Gives fields random values. A quarter keep their defaults, which the records leave out.
class Filler {
 public:
  explicit Filler(Dice& dice) : dice_(dice) {}

  template <class... Fields>
  void operator()(Fields&... fields) {
    ((dice_.percent(75) ? fill(fields) : void()), ...);
  }

 private:
  template <class Number>
  void fill(Number& number) {
    number = static_cast<Number>(dice_.percent(15) ? 0 : dice_.next());
  }
  template <class Value>
  void fill(std::optional<Value>& value) {
    fill(value.emplace());
  }
  template <class Value>
  void fill(std::vector<Value>& values) {
    while (dice_.percent(60)) fill(values.emplace_back());
  }
  void fill(std::string& text) {
    while (dice_.percent(75)) text += dice_.word({"a", "7", " ", "\"", "\\", "\n", "ä", "*"});
  }
  void fill(Timestamp& time) { time = dice_.percent(15) ? Timestamp{} : kNow + dice_.between(0s, 1000h); }

  Dice& dice_;
};

auto fields_of(subscribed::SharedSubscriptionState& head) {
  return std::tie(head.write_txn_count, head.catalog_revision, head.fan_out_cursor, head.is_ordered_by_default,
                  head.latest_clock_time, head.clock_wrong_until, head.clock_corrected_at);
}

auto fields_of(subscribed::BatchLease& lease) {
  return std::tie(lease.period.since, lease.period.until, lease.event_ids, lease.given_up_event_ids);
}

auto fields_of(subscribed::SubscriptionProgress& one) {
  auto& [arrived, failed] = one.history;
  auto& paused = one.first_paused_endpoint;
  auto& limit = one.first_endpoint_limit;
  return std::tie(one.last_lease_version, one.ordering_mode, one.catch_up_end_id, one.catch_up_cursor, one.delivered,
                  one.cancelled, one.expired, one.lost, one.last_delivered_at, one.down_since, one.failing_since,
                  one.success_percent, one.error_time, one.error, one.failing_endpoint, one.endpoints_paused,
                  paused.name, paused.since, paused.next_try, paused.error, limit.endpoint, limit.reason, limit.value,
                  one.policy_attempt_limit, arrived.unpaged_lines, arrived.next_page, arrived.oldest_line_time,
                  failed.unpaged_lines, failed.next_page, failed.oldest_line_time);
}

auto fields_of(subscribed::SubscriptionDefinition& one) {
  return std::tie(one.created, one.start.time, one.legacy_last_event_id, one.probe_request_count);
}

template <class Record>
bool have_same_fields(Record& a, Record& b) {
  return fields_of(a) == fields_of(b);
}

Subscription random_subscription(Dice& dice) {
  Subscription one{.name = "a", .to = "test:"};
  Filler{dice}(one.wants.channels, one.wants.topics, one.wants.event_types, one.wants.aggregate_types, one.cancel_dead,
               one.secret, one.old_secret, one.old_secret_until, one.configured);
  while (dice.percent(50))
    one.wants.members.push_back(MemberMatch::parse(dice.word({"payload.a.b=c=d", "headers.a=", "payload.a=*.b"})));
  one.retry = dice.word({"", "1m,5m"});
  one.breaker = dice.word({"", "1s,30s"});
  one.rate = dice.word({"", "10/s"});
  for (std::optional<Duration>* length : {&one.deadline, &one.max_age, &one.pause_after})
    if (dice.percent(50)) *length = dice.between(1s, 1h);
  if (dice.percent(50)) one.attempts = dice.between(1, 99);
  if (dice.percent(60)) one.order = dice.one_of({Ordering::none, Ordering::aggregate});
  if (dice.percent(60)) one.dead_head = dice.one_of({DeadHead::block, DeadHead::skip});
  if (dice.percent(50)) {
    Subscription::Pause& pause = one.paused.emplace(Subscription::Pause{});
    Filler{dice}(pause.since, pause.by, pause.reason);
  }
  return one;
}

/// What a fan-out record says, as a plain list.
struct PlainRecipient {
  Id subscription;
  Recipients::Fate fate{Recipients::Fate::enqueued};
  std::string reason{};
};

void require_recipients(const Recipients& recipients, const std::vector<PlainRecipient>& plain) {
  Ids all;
  Ids enqueued;
  for (const PlainRecipient& one : plain) {
    all.push_back(one.subscription);
    if (one.fate == Recipients::Fate::enqueued) enqueued.push_back(one.subscription);
    REQUIRE(recipients.find(one.subscription) == one.fate);
    REQUIRE(recipients.reason(one.subscription) == one.reason);
  }
  REQUIRE(recipients.all() == all);
  REQUIRE(recipients.enqueued() == enqueued);
  REQUIRE_FALSE(recipients.find(7));  // It is in the reasons, but is no subscription.
}

void set_random_fate(Dice& dice, Recipients& recipients, std::vector<PlainRecipient>& plain) {
  using Fate = Recipients::Fate;
  const Id id = dice.one_of<Id>({1, 2, 12, 21, 112, 9'000'000'000});
  auto one = std::find_if(plain.begin(), plain.end(), [&](const auto& known) { return known.subscription == id; });
  if (one == plain.end()) {
    one = plain.insert(one, {id});
    if (dice.percent(50)) return recipients.add(id);
  }
  one->fate = dice.one_of({Fate::enqueued, Fate::cancelled, Fate::expired, Fate::withdrawn});
  one->reason.clear();
  while (dice.percent(55)) one->reason += dice.word({"7,", "1", "x", "~", "\2", "\3", "ä"});
  recipients.set(id, one->fate, one->reason);
  std::erase(one->reason, '\3');  // It ends a reason, and so is not kept.
}

}  // namespace

TEST_CASE("the stored records of subscriptions are read as they were written") {
  for_each_seed(500, [](Dice& dice) {
    using namespace subscribed;
    Filler fill(dice);
    SharedSubscriptionState head;
    std::apply(fill, fields_of(head));
    SharedSubscriptionState head_read = SharedSubscriptionState::parse(head.text()).value();
    SubscriptionDefinition definition{1, random_subscription(dice)};
    definition.start.from = static_cast<SubscriptionStart::From>(dice.below(3));
    std::apply(fill, fields_of(definition));
    SubscriptionDefinition definition_read = SubscriptionDefinition::parse_or_pause({1, "a", definition.text()});
    SubscriptionProgress progress;
    std::apply(fill, fields_of(progress));
    while (dice.percent(60)) {
      const std::string owner = "relay" + std::to_string(progress.leases.size());
      std::apply(fill, fields_of(progress.leases.emplace_back(BatchLease{owner, dice.between(1, 1000)})));
    }
    SubscriptionProgress progress_read = SubscriptionProgress::parse(progress.text());

    CAPTURE(head.text(), definition.text(), progress.text());
    REQUIRE(have_same_fields(head_read, head));
    REQUIRE(have_same_fields(definition_read, definition));
    REQUIRE(definition_read.subscription == definition.subscription);
    REQUIRE(definition_read.start.from == definition.start.from);
    REQUIRE(have_same_fields(progress_read, progress));
    REQUIRE(progress_read.leases.size() == progress.leases.size());
    for (BatchLease& lease : progress.leases) {
      BatchLease& read = progress_read.find_or_add_lease(lease.owner);
      REQUIRE(progress_read.lease_of(lease.owner) == &read);
      REQUIRE(read.version == lease.version);
      REQUIRE(have_same_fields(read, lease));
    }
  });
}

TEST_CASE("a delivery's attempts are its subscription's, else a webhook's policy's, else its event's own") {
  Event event;
  event.max_retry_count = 3;
  CHECK(subscribed::attempt_limit({.to = "https://a", .attempts = 5}, event, 7) == 5);
  CHECK(subscribed::attempt_limit({.to = "https://a"}, event, 7) == 7);
  CHECK(subscribed::attempt_limit({.to = "https://a"}, event, 0) == 12);
  CHECK(subscribed::attempt_limit({.to = "test:"}, event, 7) == 3);
  CHECK(subscribed::attempt_limit({.to = "test:"}, Event{}, 7) == 7);
}

TEST_CASE("an event's fan-out record keeps each subscription's fate and reason apart from the others") {
  for_each_seed(200, [](Dice& dice) {
    Event event;
    event.event_no = std::to_string(dice.next());
    const bool with_time = dice.percent(50);
    // The records of earlier releases have no fingerprint.
    std::string text = dice.percent(80) ? subscribed::new_fan_out_record(event, with_time) : "";
    Recipients recipients(text);
    std::vector<PlainRecipient> plain;
    bool was_withdrawn = false;
    for (int edits = 0; edits < 20; ++edits) {
      if (dice.percent(85)) {
        set_random_fate(dice, recipients, plain);
      } else {
        Ids withdrawn;
        for (PlainRecipient& one : plain)
          if (one.fate == Recipients::Fate::withdrawn) {
            one.fate = Recipients::Fate::enqueued;
            withdrawn.push_back(one.subscription);
          }
        REQUIRE(recipients.restore_withdrawn() == withdrawn);
        was_withdrawn = false;
      }
      CAPTURE(text);
      require_recipients(recipients, plain);
      for (const PlainRecipient& one : plain) was_withdrawn = was_withdrawn || one.fate == Recipients::Fate::withdrawn;
      event.publish_status = dice.one_of({Status::pending, Status::cancelled});
      REQUIRE(is_offered(std::string_view(text).substr(0, kMarkPrefixBytes), event, with_time) ==
              (!was_withdrawn || event.publish_status == Status::cancelled));
    }
  });
}

TEST_CASE("a fan-out record fits its own event, and no other that gets the same id") {
  for_each_seed(200, [](Dice& dice) {
    Event event;
    event.event_no = std::to_string(dice.next());
    const bool with_time = dice.percent(50);
    const std::string text = subscribed::new_fan_out_record(event, with_time) + "3,";
    REQUIRE(subscribed::is_fan_out_record_of(text, event, with_time));
    for (std::string Event::*field : {&Event::event_no, &Event::aggregate_id, &Event::event_type}) {
      Event other = event;
      other.*field += "x";
      REQUIRE_FALSE(subscribed::is_fan_out_record_of(text, other, with_time));
    }
    event.create_time += dice.between(1us, 1h);
    REQUIRE(subscribed::is_fan_out_record_of(text, event, with_time) == !with_time);
  });
}

}  // namespace waybill::test
