#include "transports/zmq_fixture.hpp"

#include "support/manual_store.hpp"
#include "support/patience.hpp"
#include "support/store_calls.hpp"

namespace waybill::test {

using namespace std::chrono_literals;

std::vector<std::string> numbered(const std::string& prefix, int first, int last) {
  std::vector<std::string> numbers;
  for (int number = first; number <= last; ++number) numbers.push_back(prefix + std::to_string(number));
  return numbers;
}

void PublisherBed::make_store() {
  const auto in_memory = [database = make_memory_database({.clock = clock})] {
    return make_memory_repository(database);
  };
  const Store made = is_own_store_ ? vector_store(clock) : Store(in_memory);
  store_ = made.connect();
  options.open_store = [made] { return made.connect(); };
}

namespace {

NewEvent new_event(const std::string& number, std::string payload) {
  NewEvent event;
  event.event_no = number;
  event.aggregate_type = "ORDER";
  event.aggregate_id = number;
  event.event_type = "ORDER_PAID";
  event.event_payload = std::move(payload);
  return event;
}

}  // namespace

PublisherBed::PublisherBed(bool is_own_store) : is_own_store_(is_own_store) {
  make_store();
  options.endpoint = "ipc://" + path("pub");
  options.replay = "ipc://" + path("replay");
  options.heartbeat = 50ms;
  options.log = log.sink();
  restart();
}

void PublisherBed::restart() {
  transport_.reset();
  transport_ = make_zmq_pub_transport(options);
}

void PublisherBed::restart_with_new_store() {
  transport_.reset();
  make_store();
  restart();
}

void PublisherBed::append(const std::string& prefix, int first, int last, const std::string& topic) {
  std::vector<NewEvent> events;
  for (const std::string& number : numbered(prefix, first, last)) {
    events.push_back(new_event(number, R"({"no":")" + number + R"("})"));
    events.back().topic = topic;
  }
  (void)store_->append(events);
}

void PublisherBed::publish_large(const std::string& prefix, int count, std::size_t letters) {
  std::vector<NewEvent> events;
  for (const std::string& number : numbered(prefix, 1, count))
    events.push_back(new_event(number, '"' + std::string(letters, 'x') + '"'));
  (void)store_->append(events);
  deliver();
}

void PublisherBed::deliver() {
  for (;;) {
    clock->advance(1ms);
    const ClaimResult claimed = store_->claim(claim_request(100, "publisher"));
    if (claimed.events.empty()) return;
    const auto outcomes = transport_->deliver(claimed.events, patience());
    for (std::size_t index = 0; index < outcomes.size(); ++index) {
      REQUIRE(outcomes[index].kind == Outcome::Kind::delivered);
      REQUIRE(succeed(*store_, claimed.events[index]) == SettleStatus::applied);
    }
  }
}

void PublisherBed::publish(const std::string& prefix, int first, int last, const std::string& topic) {
  append(prefix, first, last, topic);
  deliver();
}

std::vector<Event> PublisherBed::publish_only(const std::string& prefix, int first, int last) {
  append(prefix, first, last);
  clock->advance(1ms);
  ClaimResult claimed = store_->claim(claim_request(100, "publisher"));
  for (const Outcome& outcome : transport_->deliver(claimed.events, patience()))
    REQUIRE(outcome.kind == Outcome::Kind::delivered);
  return std::move(claimed.events);
}

void PublisherBed::publish_and_die(const std::string& prefix, int first, int last) {
  (void)publish_only(prefix, first, last);
  stop();
}

std::size_t PublisherBed::take_back_leases() {
  clock->advance(1h);
  std::vector<Settlement> lost;
  for (const ExpiredLease& lease : store_->expired(100))
    lost.push_back({lease.token, Command::expire, clock->now(), "lease expired", false});
  (void)store_->settle(lost);
  return lost.size();
}

Reader::Reader(const std::string& url, SubscriberOptions wanted) {
  SubscriberCallbacks callbacks;
  callbacks.event = [this](const ReceivedEvent& event) {
    if (before) before(event);
    events.push_back(event);
  };
  callbacks.gap = [this](const Gap& gap) { gaps.push_back(gap); };
  callbacks.progress = [this, acknowledges = url.starts_with("zmq+ack")](const Bookmark& bookmark) {
    if (acknowledges && bookmark == bookmark_) return;  // A duplicate is acknowledged too.
    if (bookmark.epoch == bookmark_.epoch && bookmark_.position.id != 0) CHECK(bookmark.position > bookmark_.position);
    bookmark_ = bookmark;
  };
  subscriber_ = make_subscriber(url, std::move(wanted), std::move(callbacks));
}

bool Reader::get(std::size_t count) {
  // No eventually() here: poll() does the waiting, and a rest between two would slow the reader down.
  const auto deadline = std::chrono::steady_clock::now() + patience();
  while (events.size() < count && std::chrono::steady_clock::now() < deadline) subscriber_->poll(50ms);
  return events.size() >= count;
}

void Reader::settle() {
  const auto deadline = std::chrono::steady_clock::now() + 300ms;
  while (std::chrono::steady_clock::now() < deadline) subscriber_->poll(20ms);
}

void Reader::join() {
  REQUIRE(eventually([this] {
    if (!subscriber_->is_live()) subscriber_->poll(20ms);
    return subscriber_->is_live();
  }));
}

std::vector<std::string> Reader::numbers() const {
  std::vector<std::string> numbers;
  for (const ReceivedEvent& event : events) numbers.push_back(event.event_no);
  return numbers;
}

}  // namespace waybill::test
