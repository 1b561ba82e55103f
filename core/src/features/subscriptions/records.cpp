// Converts the stored records of subscriptions to and from JSON: the state that all subscriptions share, each one's
// definition, and its progress with the relays' leases. Small helpers on event ids and deliveries follow.

#include "records.hpp"

#include <algorithm>
#include <charconv>
#include <iterator>
#include <nlohmann/json.hpp>

#include "core/internal/hash.hpp"
#include "core/internal/wait.hpp"

namespace waybill::subscribed {
namespace {

using Json = nlohmann::json;

// The two classes below convert records to and from JSON. Each record lists its members once, in a function such as
// visit_shared_state_fields() that takes either of the two, so writing and reading can't disagree. Members with default
// values are not written.

class JsonRecordWriter {
 public:
  template <class Value>
  void operator()(const char* key, const Value& value) {
    if (!(value == Value{})) json_[key] = to_json_value(value);
  }
  [[nodiscard]] std::string text() const { return json_.dump(-1, ' ', false, Json::error_handler_t::replace); }

 private:
  template <class Value>
  static Json to_json_value(const Value& value) {
    return value;
  }
  template <class Value>
  static Json to_json_value(const std::optional<Value>& value) {
    return value ? to_json_value(*value) : Json{};
  }
  static Json to_json_value(Duration length) { return length.count(); }
  static Json to_json_value(Timestamp time) { return time.time_since_epoch().count(); }

  Json json_ = Json::object();
};

class JsonRecordReader {
 public:
  explicit JsonRecordReader(const std::string& text) : json_(Json::parse(text)) {}
  template <class Value>
  void operator()(const char* key, Value& value) const {
    if (const auto found = json_.find(key); found != json_.end()) read(*found, value);
  }

 private:
  template <class Value>
  static void read(const Json& json, Value& value) {
    json.get_to(value);
  }
  template <class Value>
  static void read(const Json& json, std::optional<Value>& value) {
    read(json, value.emplace());
  }
  static void read(const Json& json, Duration& length) { length = Duration{json.get<Duration::rep>()}; }
  static void read(const Json& json, Timestamp& time) { time = Timestamp{Duration{json.get<Duration::rep>()}}; }

  Json json_;
};

template <class Read>
auto parse_or_throw_corrupt(const std::string& what, Read read) {
  const auto damaged = [&] {
    return StorageError(ErrorCode::corrupt, what + " can't be read: it was changed by hand");
  };
  try {
    return read();
  } catch (const Json::exception&) {  // its text may quote a secret
    throw damaged();
  } catch (const ConfigError&) {
    throw damaged();
  }
}

template <class Member, class Record>
void visit_shared_state_fields(Member& member, Record& head) {
  member("turn", head.write_txn_count);
  member("revision", head.catalog_revision);
  member("tail", head.fan_out_cursor);
  member("due", head.due_cursor.due);
  member("due_after", head.due_cursor.after);
  member("ordered", head.is_ordered_by_default);
  member("latest", head.latest_clock_time);
  member("wrong_until", head.clock_wrong_until);
  member("corrected", head.clock_corrected_at);
}

template <class Member, class Record, class Texts, class Pause>
void visit_definition_fields(Member& member, Record& definition, Texts& where, Pause& pause) {
  auto& one = definition.subscription;
  member("created", definition.created);
  member("from", definition.start.from);
  member("from_time", definition.start.time);
  member("newest", definition.legacy_last_event_id);
  member("tries", definition.probe_request_count);
  member("channels", one.wants.channels);
  member("topics", one.wants.topics);
  member("types", one.wants.event_types);
  member("aggregate_types", one.wants.aggregate_types);
  member("where", where);
  member("to", one.to);
  member("retry", one.retry);
  member("breaker", one.breaker);
  member("rate", one.rate);
  member("deadline", one.deadline);
  member("attempts", one.attempts);
  member("order", one.order);
  member("dead_head", one.dead_head);
  member("cancel_dead", one.cancel_dead);
  member("max_age", one.max_age);
  member("pause_after", one.pause_after);
  member("every", one.every);
  member("secret", one.secret);
  member("old_secret", one.old_secret);
  member("old_secret_until", one.old_secret_until);
  member("configured", one.configured);
  member("paused_since", pause.since);
  member("paused_by", pause.by);
  member("paused_for", pause.reason);
}

template <class Member, class Record>
void visit_progress_fields(Member& member, Record& progress) {
  member("version", progress.last_lease_version);
  member("terms", progress.ordering_mode);
  member("catch_up_to", progress.catch_up_end_id);
  member("caught", progress.catch_up_cursor);
  member("delivered", progress.delivered);
  member("cancelled", progress.cancelled);
  member("expired", progress.expired);
  member("lost", progress.lost);
  member("last_delivery", progress.last_delivered_at);
  member("down_since", progress.down_since);
  member("failing_since", progress.failing_since);
  member("success_percent", progress.success_percent);
  member("failing_endpoint", progress.failing_endpoint);
  member("endpoints_paused", progress.endpoints_paused);
  member("endpoint", progress.first_paused_endpoint.name);
  member("endpoint_since", progress.first_paused_endpoint.since);
  member("endpoint_next_try", progress.first_paused_endpoint.next_try);
  member("endpoint_error", progress.first_paused_endpoint.error);
  member("limit", progress.first_endpoint_limit.value);
  member("limit_endpoint", progress.first_endpoint_limit.endpoint);
  member("limit_reason", progress.first_endpoint_limit.reason);
  member("attempts", progress.policy_attempt_limit);
  member("error_time", progress.error_time);
  member("error", progress.error);
  member("arrived", progress.history[0].unpaged_lines);
  member("arrived_page", progress.history[0].next_page);
  member("arrived_oldest", progress.history[0].oldest_line_time);
  member("failed", progress.history[1].unpaged_lines);
  member("failed_page", progress.history[1].next_page);
  member("failed_oldest", progress.history[1].oldest_line_time);
}

// The state is written with each batch, so its ids are kept short: each as its distance from the one before.
std::string delta_encode_ids(const Ids& ids) {
  std::string text;
  std::uint64_t before = 0;
  for (const Id id : ids) {
    text.append(std::to_string(static_cast<std::uint64_t>(id) - before)) += ' ';
    before = static_cast<std::uint64_t>(id);
  }
  return text;
}

Ids delta_decode_ids(const std::string& text) {
  Ids ids;
  std::uint64_t id = 0;
  const char* const end = text.data() + text.size();
  for (const char* at = text.data(); at < end; ++at) {
    std::uint64_t distance = 0;
    at = std::from_chars(at, end, distance).ptr;
    ids.push_back(static_cast<Id>(id += distance));
  }
  return ids;
}

void write_lease(JsonRecordWriter& writer, const BatchLease& lease) {
  writer("owner", lease.owner);
  writer("lease_version", lease.version);
  writer("leased", lease.period.since);
  writer("lease_end", lease.period.until);
  writer("batch", delta_encode_ids(lease.event_ids));
  writer("given_up", delta_encode_ids(lease.given_up_event_ids));
}

void read_lease(const JsonRecordReader& reader, SubscriptionProgress& progress) {
  BatchLease lease;
  reader("owner", lease.owner);
  if (lease.owner.empty()) return;
  std::string batch;
  std::string given_up;
  reader("lease_version", lease.version);
  reader("leased", lease.period.since);
  reader("lease_end", lease.period.until);
  reader("batch", batch);
  reader("given_up", given_up);
  lease.event_ids = delta_decode_ids(batch);
  lease.given_up_event_ids = delta_decode_ids(given_up);
  // A lease that an earlier release has left has no version of its own.
  if (lease.version == 0) lease.version = progress.last_lease_version;
  progress.leases.push_back(std::move(lease));
}

}  // namespace

std::optional<SharedSubscriptionState> SharedSubscriptionState::parse(const std::string& text) {
  if (text.empty()) return std::nullopt;
  return parse_or_throw_corrupt("the note of the subscriptions", [&] {
    SharedSubscriptionState head;
    const JsonRecordReader reader(text);
    visit_shared_state_fields(reader, head);
    return head;
  });
}

std::string SharedSubscriptionState::text() const {
  JsonRecordWriter writer;
  visit_shared_state_fields(writer, *this);
  return writer.text();
}

// While the clock is behind the latest time that it has shown, `clock_wrong_until` is kept just above its readings. The
// first good reading after that becomes `clock_corrected_at`. age_start() then counts the age of a delivery that was
// queued before `clock_wrong_until` from that correction.
void SharedSubscriptionState::observe_clock(Timestamp now) {
  if (is_behind(now, latest_clock_time)) {
    clock_wrong_until = std::max(clock_corrected_at ? now : clock_wrong_until.value_or(now), now) + Duration{1};
    clock_corrected_at.reset();
    return;
  }
  if (clock_wrong_until && !clock_corrected_at) clock_corrected_at = now;
  latest_clock_time = std::max(latest_clock_time, now);
}

bool SharedSubscriptionState::record_clock_jump(Timestamp before, Timestamp now) {
  if (now - before <= kHarmlessClockStep) return false;
  clock_wrong_until = before + kHarmlessClockStep;
  clock_corrected_at = latest_clock_time = now;
  return true;
}

Timestamp SharedSubscriptionState::age_start(Timestamp queued, Timestamp now) const {
  if (clock_corrected_at && queued < clock_wrong_until) return std::max(queued, *clock_corrected_at);
  return queued < kEarliestSetClock && now >= kEarliestSetClock ? now : queued;
}

bool SubscriptionDefinition::may_receive_new_event(const Event& event) const noexcept {
  return !legacy_last_event_id || event.id > *legacy_last_event_id || event.create_time > created ||
         start_includes(event);
}

bool SubscriptionDefinition::start_includes(const Event& event) const noexcept {
  return start.from == SubscriptionStart::From::oldest ||
         (start.from == SubscriptionStart::From::time && event.create_time >= start.time);
}

SubscriptionDefinition SubscriptionDefinition::parse_or_pause(const Tables::Row& row) {
  SubscriptionDefinition definition{row.id, {row.name}};
  try {
    return parse_or_throw_corrupt("its definition", [&] {
      std::vector<std::string> where;
      Subscription::Pause pause;
      bool paused = false;
      const JsonRecordReader reader(row.definition);
      visit_definition_fields(reader, definition, where, pause);
      reader("paused", paused);
      for (const std::string& one : where) definition.subscription.wants.members.push_back(MemberMatch::parse(one));
      if (paused) definition.subscription.paused = std::move(pause);
      require_valid(definition.subscription);
      return definition;
    });
  } catch (const StorageError& error) {
    const Subscription::Pause pause{{}, "waybill", error.what()};
    return {row.id, {.name = row.name, .to = std::string(kUnknownDestination), .paused = pause}};
  }
}

std::string SubscriptionDefinition::text() const {
  std::vector<std::string> where;
  where.reserve(subscription.wants.members.size());
  for (const MemberMatch& one : subscription.wants.members) where.push_back(one.to_string());
  const Subscription::Pause pause = subscription.paused.value_or(Subscription::Pause{});
  JsonRecordWriter writer;
  visit_definition_fields(writer, *this, where, pause);
  writer("paused", subscription.paused.has_value());
  return writer.text();
}

const BatchLease* SubscriptionProgress::lease_of(std::string_view owner) const noexcept {
  for (const BatchLease& lease : leases)
    if (lease.owner == owner) return &lease;
  return nullptr;
}

BatchLease& SubscriptionProgress::find_or_add_lease(const std::string& owner) {
  for (BatchLease& lease : leases)
    if (lease.owner == owner) return lease;
  return leases.emplace_back(BatchLease{owner});
}

void SubscriptionProgress::end_lease(const std::string& owner) {
  std::erase_if(leases, [&](const BatchLease& lease) { return lease.owner == owner; });
}

const BatchLease* SubscriptionProgress::earliest_ending_lease(Timestamp now) const noexcept {
  const BatchLease* first = nullptr;
  for (const BatchLease& lease : leases)
    if (lease.period.holds_at(now) && (first == nullptr || lease.period.until < first->period.until)) first = &lease;
  return first;
}

SubscriptionProgress SubscriptionProgress::parse(const std::string& text) {
  if (text.empty()) return {};
  return parse_or_throw_corrupt("a subscription's state", [&] {
    SubscriptionProgress progress;
    const JsonRecordReader reader(text);
    visit_progress_fields(reader, progress);
    read_lease(reader, progress);
    std::vector<std::string> others;
    reader("other_leases", others);
    for (const std::string& other : others) read_lease(JsonRecordReader(other), progress);
    return progress;
  });
}

// The first lease is stored in the state's own members, and any others in a list.
std::string SubscriptionProgress::text() const {
  JsonRecordWriter writer;
  visit_progress_fields(writer, *this);
  if (!leases.empty()) write_lease(writer, leases.front());
  std::vector<std::string> others;
  for (std::size_t at = 1; at < leases.size(); ++at) {
    JsonRecordWriter other;
    write_lease(other, leases[at]);
    others.push_back(other.text());
  }
  writer("other_leases", others);
  return writer.text();
}

Ids event_ids_of(const std::vector<Event>& events) {
  Ids ids;
  ids.reserve(events.size());
  for (const Event& event : events) ids.push_back(event.id);
  return ids;
}

// ISubscriptionTables returns the times of queued deliveries only when reading a range. The ids are mostly neighbours,
// so one range has many of them. A range starts after a given id, so each round first walks one row backwards from the
// next id that is wanted, to find where to start.
std::vector<Tables::Queued> queued_among(Tables& tables, Id subscription, Tables::IdList events) {
  Ids ids = tables.queued_among(subscription, events);
  std::sort(ids.begin(), ids.end(), [&](Id a, Id b) { return tables.is_before(a, b); });
  std::vector<Tables::Queued> rows;
  while (rows.size() < ids.size()) {
    const std::size_t before = rows.size();
    const std::vector<Tables::Queued> earlier = tables.queued(subscription, {1, ids[before], true});
    const Tables::Walk walk{ids.size() - before, earlier.empty() ? std::nullopt : std::optional(earlier.front().event)};
    for (const Tables::Queued& one : tables.queued(subscription, walk))
      if (rows.size() < ids.size() && one.event == ids[rows.size()]) rows.push_back(one);
    if (rows.size() == before) break;
  }
  return rows;
}

std::vector<Event> read_events_by_ids(Tables& tables, EventFilter filter, Tables::IdList ids, bool payloads) {
  constexpr std::size_t kAtOnce = 500;
  std::vector<Event> events;
  while (!ids.empty()) {
    const Tables::IdList part = ids.first(std::min(ids.size(), kAtOnce));
    ids = ids.subspan(part.size());
    filter.ids.emplace(part.begin(), part.end());
    std::vector<Event> found = tables.events(filter, {part.size(), false, std::nullopt, payloads});
    std::move(found.begin(), found.end(), std::back_inserter(events));
  }
  return events;
}

std::optional<Timestamp> scheduled_for(const Event& event, Timestamp now) noexcept {
  const bool is_untried = event.retry_count == 0 && !event.last_publish_time;
  const bool waits = event.publish_status == Status::pending && is_untried && !is_due(event, now);
  return waits ? event.next_retry_time : std::nullopt;
}

// The subscription's own limit comes first. A webhook then goes by its retry policy (`of_policy`, or 0 if that sets no
// limit). Any other destination goes by the event's limit, unless that is just the column's default and the policy has
// one.
std::int32_t attempt_limit(const Subscription& subscription, const Event& event, std::int32_t of_policy) noexcept {
  constexpr std::int32_t kWebhookAttempts = 12;
  if (subscription.attempts) return *subscription.attempts;
  if (subscription.is_webhook()) return of_policy != 0 ? of_policy : kWebhookAttempts;
  const bool is_default = event.max_retry_count == kDefaultAttempts;
  return is_default && of_policy != 0 ? of_policy : event.max_retry_count;
}

Id aggregate_key(const EventContent& event) noexcept {
  return static_cast<Id>(hash_of({event.aggregate_type, event.aggregate_id}) >> 1);  // The hash is never negative.
}

}  // namespace waybill::subscribed
