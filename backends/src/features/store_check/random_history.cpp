// Draws the commands of one history for check_store().
//
// Each command is played on an in-memory store as it is drawn, so that later ones can settle what it has claimed. The
// values are few, so that numbers repeat, aggregates have several events, and times meet exactly.

#include <random>

#include "core/internal/wording.hpp"
#include "features/store_check/checked_store.hpp"
#include "waybill/endpoint.hpp"
#include "waybill/new_event.hpp"

namespace waybill::testing::check {
namespace {

using namespace std::chrono_literals;
using Batch = std::span<const BatchItem>;

constexpr std::size_t kCommandsPerHistory = 80;
constexpr std::size_t kEventNumbers = 24;
/// A store that looks only at the front of its backlog must not miss what stands behind so many blocked events.
constexpr std::size_t kLongRun = 300;

std::string joined(const std::vector<std::string>& parts) {
  std::string text;
  for (const std::string& part : parts) text += (text.empty() ? "" : ", ") + part;
  return parts.empty() ? "nothing" : text;
}

Answer answer_with_statuses(const std::vector<SettleStatus>& statuses) {
  std::vector<std::string> words;
  for (const SettleStatus status : statuses) words.emplace_back(status == SettleStatus::applied ? "applied" : "fenced");
  return {joined(words)};
}

Answer answer_with_claim(CheckedStore& store, ClaimResult claimed, const std::string& more_text = {}) {
  store.remember_tokens(claimed.events);
  const std::string next = claimed.next_due ? "; the next is due at " + time_text(claimed.next_due) : "";
  return answer_with(std::move(claimed.events), next + more_text);
}

std::vector<Settlement> settlements_in(CheckedStore& store, Batch batch) {
  std::vector<Settlement> settlements;
  for (const BatchItem& item : batch) {
    Token& token = settlements.emplace_back(item.settlement).token;
    token = store.token_for(item.event.event_no, item.claims_back);
    if (item.has_wrong_owner) token.owner = "nobody";
  }
  return settlements;
}

/// A filter, whose `ids` are given as event numbers.
struct DrawnFilter {
  [[nodiscard]] EventFilter in(const CheckedStore& store) const {
    EventFilter own = filter;
    for (const std::string& number : listed) own.ids->push_back(store.id_of(number));
    return own;
  }

  EventFilter filter{};
  std::vector<std::string> listed{};
  std::string text{};
};

class HistoryDrawer {
 public:
  /// The first three histories are already one of each kind.
  HistoryDrawer(std::uint64_t seed, std::size_t number)
      : random_(seed * 1'000'003 + number), has_own_ids_(number % 4 == 1), has_long_run_(number % 8 == 2) {}

  std::vector<StoreCommand> draw() {
    using Draw = StoreCommand (HistoryDrawer::*)();
    using Self = HistoryDrawer;
    const std::initializer_list<Draw> often{&Self::append, &Self::claim,  &Self::claim,  &Self::settle,
                                            &Self::settle, &Self::change, &Self::advance};
    const std::initializer_list<Draw> seldom{&Self::exchange, &Self::extend, &Self::expired,  &Self::purge,
                                             &Self::query,    &Self::query,  &Self::find,     &Self::replace_note,
                                             &Self::count,    &Self::replay, &Self::reconnect};
    std::vector<StoreCommand> history;
    while (history.size() < kCommandsPerHistory) {
      const Draw next = history.empty() ? (has_long_run_ ? &Self::append_long_run : &Self::append)
                                        : any_of(one_in(3) ? seldom : often);
      StoreCommand& command = history.emplace_back((this->*next)());
      command.connection = below(2);
      const Answer answer = command.play(reference_);
      if (next == &Self::claim || next == &Self::exchange)
        claimed_.insert(claimed_.end(), answer.events.begin(), answer.events.end());
    }
    return history;
  }

 private:
  // The standard's distributions differ between libraries, and so does the order in which a call's arguments are
  // evaluated. So these use the engine alone, and no call below has two of them among its arguments.
  std::size_t below(std::size_t end) { return static_cast<std::size_t>(random_() % end); }
  bool one_in(std::size_t times) { return below(times) == 0; }
  template <class T>
  T any_of(std::initializer_list<T> choices) {
    return choices.begin()[below(choices.size())];
  }
  Timestamp any_time() { return reference_.clock->now() + any_of<Duration>({0s, 1s, 5s, 1min, -1s}); }
  /// Numbers come in pairs that differ only in their case.
  static std::string number_text(std::size_t number) {
    return (number % 2 == 0 ? "E" : "e") + std::to_string(number / 2);
  }
  std::string any_number() { return number_text(below(kEventNumbers)); }

  /// The content follows from the number, so that a repetition is a duplicate, but for a rare conflict.
  BatchItem any_event() {
    const std::size_t number = below(kEventNumbers);
    NewEvent event = new_event(number_text(number), {number % 7 == 0 ? "PAYMENT" : "ORDER", {"ABC"[number % 3]}},
                               number % 4 == 0 ? "PAID" : "CREATED", R"({"cents":5990,"city":"Zürich"})");
    std::string text = event.event_no + " of " + event.aggregate_type + "/" + event.aggregate_id;
    if (number % 8 != 1) text += ", topic " + event.topic.emplace(number % 5 == 0 ? "pay.done" : "order.done");
    if (number % 6 == 5) text += ", channel " + (event.publish_channel = "HTTP");
    if (number % 4 == 2) {
      event.event_version = 2;
      event.event_source = "shop";
      event.routing_key = "eu";
      event.event_headers = R"({"tenant":"eu"})";
      event.trace_id = "trace-1";
      event.remark = "by hand";
      text += ", with all optional fields";
    }
    if (one_in(12)) text += ", payload " + (event.event_payload = one_in(4) ? "{" : "[1]");
    if (one_in(3)) text += ", attempts " + std::to_string(event.max_retry_count = any_of({0, 1, 2}));
    if (one_in(3))  // From 6s on, it is scheduled.
      text += ", due at " + time_text(event.next_retry_time = reference_.clock->now() +
                                                              any_of<Duration>({-1s, 0s, 1s, 5s, 6s, 6s, 30s, 1min}));
    if (one_in(8)) text += ", created at " + time_text(event.create_time = reference_.clock->now() - 25h);
    // These ids do not rise with the time, and the last number has that of the first.
    if (has_own_ids_) text += ", id " + std::to_string(event.id.emplace(number * 7 % (kEventNumbers - 1) + 1));
    return {text, event};
  }

  static StoreCommand append_of(std::vector<BatchItem> batch) {
    const auto run = [](CheckedStore& store, IEventRepository& connection, Batch items) {
      std::vector<NewEvent> events;
      for (const BatchItem& item : items) events.push_back(item.event);
      std::vector<std::string> words;
      for (const AppendResult& result : connection.append(events))
        words.push_back(store.learn(events.at(words.size()), result));
      return Answer{joined(words)};
    };
    return {"appends:", run, std::move(batch)};
  }
  StoreCommand append() { return append_of(batch_of(&HistoryDrawer::any_event)); }
  StoreCommand append_long_run() {
    std::vector<BatchItem> batch;
    for (std::size_t at = 0; at < kLongRun; ++at) {
      const std::string number = "L" + std::to_string(at);
      batch.push_back({number + " of ORDER/L", new_event(number, {"ORDER", "L"}, "CREATED", "{}")});
    }
    return append_of(std::move(batch));
  }
  std::vector<BatchItem> batch_of(BatchItem (HistoryDrawer::*draw_item)()) {
    std::vector<BatchItem> batch(1 + below(4));
    for (BatchItem& item : batch) item = (this->*draw_item)();
    return batch;
  }

  ClaimRequest any_claim(std::string& text) {
    ClaimRequest request{.owner = any_of({"relay-a", "relay-b"}),
                         .limit = any_of<std::size_t>({1, 2, 3, 5, 20}),
                         .lease = any_of<Duration>({5s, 30s}),
                         .routes = {},
                         .full_scan = ++claims_};
    text += "claims up to " + counted(request.limit, "event") + " as " + request.owner + " for " +
            format_duration(request.lease);
    if (!one_in(3)) {
      request.ordering = Ordering::aggregate;
      request.dead_head = any_of({DeadHead::block, DeadHead::skip});
      text += request.dead_head == DeadHead::skip ? ", in order but past dead events" : ", in order";
    }
    if (!one_in(3)) return request;
    RouteRule& route =
        request.routes.emplace_back(RouteRule{RoutePattern::parse(any_of({"*", "*", "HTTP:*", "order.*"}))});
    text += ", for the route " + route.pattern.to_string();
    if (one_in(3)) {
      route.retries = std::make_shared<RetryLimits>(RetryLimits{below(2)});
      text += route.retries->all == 0 ? ", without retries" : ", with one retry at most";
    } else if (one_in(3)) {
      route.endpoints = std::make_shared<EndpointLimits>(EndpointLimits{{.event_type = true}, {{{"", "PAID", ""}, 0}}});
      text += ", but none of the type PAID";
    }
    return request;
  }
  StoreCommand claim() {
    std::string text;
    const ClaimRequest request = any_claim(text);
    return {text + ".", [request](auto& store, auto& connection, auto) {
              return answer_with_claim(store, connection.claim(request));
            }};
  }

  /// Returns a token of one of the events that were claimed last. It may be stale by now.
  BatchItem any_token() {
    BatchItem item;
    item.text = item.event.event_no =
        claimed_.empty() ? any_number()
                         : claimed_[claimed_.size() - 1 - below(std::min<std::size_t>(claimed_.size(), 8))].event_no;
    if (one_in(8)) {
      item.claims_back = 1;
      item.text += " with the token from before its last claim";
    } else if ((item.has_wrong_owner = one_in(20))) {
      item.text += " under another owner's name";
    }
    return item;
  }
  BatchItem any_settlement() {
    BatchItem item = any_token();
    Settlement& one = item.settlement;
    one.command =
        any_of({Command::succeed, Command::fail, Command::fail, Command::reject, Command::release, Command::expire});
    item.text = std::string(to_string(one.command)) + " " + item.text;
    if (one.command == Command::succeed) return item;
    if (one.command != Command::reject && !one_in(4))
      item.text += ", due again at " + time_text(one.next_retry_time = any_time());
    if (one.command == Command::release) return item;
    one.reason = "it went wrong";
    if ((one.cancel_if_dead = one_in(4))) item.text += ", cancel it if it is dead";
    if (one.command == Command::fail && one.next_retry_time && one_in(3)) {
      one.charge = {any_of({0, 1}), 30};
      item.text += ", at the cost of " + std::to_string(one.charge->attempts) + " of 30 attempts";
    }
    return item;
  }
  StoreCommand settle() {
    const auto run = [](CheckedStore& store, IEventRepository& connection, Batch batch) {
      return answer_with_statuses(connection.settle(settlements_in(store, batch)));
    };
    return {"settles:", run, batch_of(&HistoryDrawer::any_settlement)};
  }
  StoreCommand exchange() {
    std::string text = "calls exchange(), which ";
    const auto run = [request = any_claim(text)](CheckedStore& store, IEventRepository& connection, Batch batch) {
      ExchangeResult both = connection.exchange(settlements_in(store, batch), request);
      return answer_with_claim(store, std::move(both.claimed), "; settled: " + answer_with_statuses(both.settled).text);
    };
    return {text + ", after it has settled:", run, batch_of(&HistoryDrawer::any_settlement)};
  }
  StoreCommand extend() {
    const auto run = [](CheckedStore& store, IEventRepository& connection, Batch batch) {
      std::vector<Token> tokens;
      for (const Settlement& one : settlements_in(store, batch)) tokens.push_back(one.token);
      return answer_with_statuses(connection.extend(tokens, 1min));
    };
    return {"extends leases to one minute from now:", run, batch_of(&HistoryDrawer::any_token)};
  }
  StoreCommand expired() {
    const std::size_t limit = any_of<std::size_t>({2, 100});
    const auto run = [limit](CheckedStore& store, IEventRepository& connection, Batch) {
      std::vector<std::string> words;
      for (const ExpiredLease& one : connection.expired(limit))
        words.push_back(store.number_of(one.token.id) + " (" + one.event_type + " for " + one.publish_channel + ":" +
                        one.topic.value_or("") + ", held by " + one.token.owner + " with version " +
                        std::to_string(one.token.version) + ", " + std::to_string(one.retry_count) + " of " +
                        std::to_string(one.max_retry_count) + " attempts used)");
      return Answer{joined(words)};
    };
    return {"asks for up to " + std::to_string(limit) + " expired leases.", run};
  }

  DrawnFilter any_filter() {
    DrawnFilter drawn;
    EventFilter& filter = drawn.filter;
    std::vector<std::string> words;
    const auto text_field = [&](const char* name, std::optional<std::string>& field, std::string value) {
      if (one_in(16)) words.push_back(std::string("with the ") + name + " " + field.emplace(std::move(value)));
    };
    if (one_in(3)) words.emplace_back(to_string(filter.statuses.emplace_back(kAllStatuses.at(below(5)))));
    if (one_in(8)) words.emplace_back(filter.dead.emplace(one_in(2)) ? "dead" : "not dead");
    if ((filter.due = one_in(12))) words.emplace_back("due");
    if ((filter.lease_expired = one_in(16))) words.emplace_back("with an expired lease");
    text_field("number", filter.event_no, any_number());
    text_field("aggregate type", filter.aggregate_type, "ORDER");
    text_field("aggregate id", filter.aggregate_id, "A");
    text_field("type", filter.event_type, "PAID");
    text_field("topic", filter.topic, "pay.done");
    text_field("channel", filter.publish_channel, "HTTP");
    text_field("trace id", filter.trace_id, "trace-1");
    if (one_in(16)) words.push_back("created from " + time_text(filter.created_from = kStartTime + 1s));
    if (one_in(16)) words.push_back("created before " + time_text(filter.created_until = reference_.clock->now()));
    if (one_in(16)) words.push_back("with a retry_count from " + std::to_string(filter.min_retry_count.emplace(1)));
    if (one_in(6)) {
      filter.ids.emplace();
      for (std::size_t left = below(5); left > 0; --left) drawn.listed.push_back(any_number());
      words.push_back("with the ids of " + joined(drawn.listed));
    }
    drawn.text = words.empty() ? "" : " (" + joined(words) + ")";
    return drawn;
  }
  StoreCommand change() {
    using Kind = EventChange::Kind;
    const EventChange change{any_of({Kind::requeue, Kind::cancel, Kind::reschedule, Kind::set_due_time}), "by hand",
                             any_time()};
    const std::size_t limit = any_of<std::size_t>({1, 1, 3, 0});
    const DrawnFilter drawn = any_filter();
    const std::array<std::string, 4> verbs{"requeues", "cancels", "reschedules",
                                           "sets the due time " + time_text(change.due) + " on"};
    return {verbs.at(static_cast<std::size_t>(change.kind)) + " up to " + counted(limit, "event") + drawn.text + ".",
            [=](auto& store, auto& connection, auto) {
              const std::size_t count = connection.change(drawn.in(store), change, limit);
              // The other two may leave a row as it was while the clock stands, and MySQL does not count such a row.
              const bool is_counted = change.kind == Kind::requeue || change.kind == Kind::cancel;
              return Answer{is_counted ? std::to_string(count) + " changed" : "done"};
            }};
  }
  StoreCommand purge() {
    const Timestamp before = reference_.clock->now() + any_of<Duration>({0s, 1s, -5s});
    const std::size_t limit = any_of<std::size_t>({1, 100});
    return {"purges up to " + counted(limit, "event") + " that finished before " + time_text(before) + ".",
            [=](auto&, auto& connection, auto) {
              return Answer{std::to_string(connection.purge(before, limit)) + " purged"};
            }};
  }
  StoreCommand query() {
    const DrawnFilter drawn = any_filter();
    const Page wanted{any_of<std::size_t>({100, 3, 1, 0}), one_in(2), std::nullopt, true, one_in(8) ? 1U : 0U};
    const std::string after = one_in(3) ? any_number() : "";
    return {"queries up to " + counted(wanted.limit, "event") + drawn.text +
                (wanted.newest_first ? ", newest first" : "") + (after.empty() ? "" : ", behind " + after) +
                (wanted.max_bytes == 0 ? "." : ", with max_bytes 1."),
            [=](auto& store, auto& connection, auto) {
              Page page = wanted;
              if (!after.empty()) page.after_id = store.id_of(after);
              return answer_with(connection.query(drawn.in(store), page));
            }};
  }
  StoreCommand find() {
    const std::string number = any_number();
    return {"finds " + number + ".", [number](auto&, auto& connection, auto) {
              const std::optional<Event> event = connection.find(number);
              return answer_with(event ? std::vector{*event} : std::vector<Event>{});
            }};
  }
  StoreCommand replace_note() {
    const std::string name(kNoteNames.at(below(kNoteNames.size())));
    const std::string expected = any_of({"", "", "one", "zwölf"});
    const std::string value = any_of({"", "one", "zwölf"});
    return {"replaces '" + expected + "' by '" + value + "' in '" + name + "'.", [=](auto&, auto& connection, auto) {
              return Answer{connection.replace_note(name, expected, value) ? "replaced" : "not replaced"};
            }};
  }
  StoreCommand count() {
    return {"asks for stats().", [](auto&, auto& connection, auto) {
              const Stats stats = connection.stats({});
              std::string text;
              for (const Status status : kAllStatuses)
                text += std::to_string(stats.of(status)) + " " + std::string(to_string(status)) + ", ";
              return Answer{text + std::to_string(stats.dead) + " dead, " + std::to_string(stats.purged) + " purged"};
            }};
  }
  StoreCommand replay() {
    return {"asks for the first 3 events that were published.", [](auto&, auto& connection, auto) {
              PublishedPage page = connection.published({.owner = {}, .limit = 3});
              return answer_with(std::move(page.events), page.complete ? "" : "; earlier ones are gone");
            }};
  }
  StoreCommand advance() {
    const Timestamp time = reference_.clock->now() + any_of<Duration>({1s, 5s, 5s, 30s, 1min, 3h});
    const auto run = [time](CheckedStore& store, IEventRepository&, Batch) {
      store.clock->set(time);
      return Answer{};
    };
    return {"The clock moves on to " + time_text(time) + ".", run, {}, false};
  }
  StoreCommand reconnect() {
    const auto run = [](CheckedStore& store, IEventRepository&, Batch) {
      store.reconnect();
      return Answer{};
    };
    return {"Both connections are closed and opened again.", run, {}, false};
  }

  std::mt19937_64 random_;
  const bool has_own_ids_;
  const bool has_long_run_;
  CheckedStore reference_{reference_store};
  std::vector<Event> claimed_;
  std::uint64_t claims_{0};
};

}  // namespace

std::vector<StoreCommand> random_history(std::uint64_t seed, std::size_t number) {
  return HistoryDrawer(seed, number).draw();
}

}  // namespace waybill::testing::check
