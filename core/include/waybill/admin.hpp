#pragma once
// The operator's actions as a C++ API: search, retry, cancel and resend events, and pause or resume destinations. They
// work for routes and subscriptions alike. The `waybill` command and the HTTP API call these functions.
//
// Each function uses one connection and has its thread rule. All throw StorageError, and ConfigError for a wrong
// request. This header also provides listed_relays() and read_relay_list(), which list relays as `waybill who` does.

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "waybill/route_options.hpp"
#include "waybill/route_state.hpp"
#include "waybill/subscription.hpp"

namespace waybill {

/// Selects events; by default all of them. Thread-confined.
struct Search {
  EventFilter filter{};  ///< The store evaluates it, with its indexes.
  /// Further predicates, which the library applies to the rows that pass `filter`. Patterns are matched here and not in
  /// SQL, so that they mean the same on every store.
  std::vector<std::function<bool(const EventSummary&)>> tests{};
  /// If set, the search is among this subscription's events, each with the state of that delivery as its own.
  std::string subscription{};
  bool routes_only{false};  ///< If true, the deliveries of subscriptions are left out, even by group_failures().
  /// If true, a search for dead events finds the dead deliveries of all subscriptions too, and a change by number
  /// includes the event's deliveries. A retry then covers all failed deliveries, dead or not.
  bool with_deliveries{false};
  /// If set, it must accept the payload too. A search then reads the payload of every event that passes the rest.
  std::function<bool(std::string_view payload)> payload_test{};

  /// Returns whether the search has conditions that the store can't evaluate.
  [[nodiscard]] bool has_tests() const noexcept { return !tests.empty() || payload_test; }
  /// Returns whether all `tests` accept the event.
  [[nodiscard]] bool passes(const EventSummary& event) const;
  /// Takes statuses with commas between them, or one of `dead`, `due`, `expired` and `waiting`.
  void set_statuses(std::string_view text);
  /// Leaves out the events of other statuses.
  void keep_only(StatusSet statuses);
  /// Checks the name. Call it after set_statuses(), because `expired` then refers to the subscription's max_age.
  void set_subscription(IEventRepository& store, const std::string& name);
};

/// Describes a condition of make_search(), with its names in the HTTP API and on the command line.
struct SearchTerm {
  struct Input;
  const char* parameter;
  const char* flag;
  const char* type;
  const char* help;
  void (*add)(const Input& input);  ///< Only make_search() calls it.
};
[[nodiscard]] std::span<const SearchTerm> search_terms();

struct SearchSyntax {
  bool flags{false};  ///< If true, errors name a term by its flag.
  /// Reads a time or throws ConfigError. The default takes RFC 3339, and a duration for so long before `now`.
  Timestamp (*read_time)(const std::string& text, Timestamp now){nullptr};
};
using Parameters = std::vector<std::pair<std::string, std::string>>;
/// Makes a search from conditions such as `{"status", "dead"}` and `{"topic_like", "order.*"}`, all of which must hold.
/// Refuses an unknown name, an empty value, and any name but `status` that is given twice.
[[nodiscard]] Search make_search(IEventRepository& store, const Parameters& conditions, SearchSyntax syntax = {});

/// Counts by state the subscription deliveries of an event that the route `subscriptions:` has handed over. That route
/// sends nothing itself, so the event's status `succeeded` does not mean that any subscriber has received it. Removed
/// subscriptions are not counted, and nothing is known of an archived event.
struct Handover {
  std::size_t dead{0};
  std::size_t waiting{0};  ///< The number includes the deliveries that are retried.
  std::size_t expired{0};
  std::size_t cancelled{0};
  std::size_t delivered{0};

  /// Returns the name of the first member that is not 0, or `none`. So `delivered` means that all have got the event.
  [[nodiscard]] std::string_view state() const noexcept;
  /// Returns words such as `1 dead, 2 delivered`, or `no delivery`.
  [[nodiscard]] std::string text() const;
};
/// Returns nullopt unless the event has succeeded, and relays have the route `subscriptions:` for such events.
[[nodiscard]] std::optional<Handover> handover_of(IEventRepository& store, const Event& event);

struct FoundEvents {
  std::vector<Event> events{};
  std::optional<std::int64_t> next{};  ///< The `after_id` of the next page; unset after the last page.
  /// With Search::with_deliveries, it names by event id the subscriptions whose delivery is dead. An event that is not
  /// dead itself has the state of the first of them.
  std::map<std::int64_t, std::vector<std::string>> dead_for{};
  /// With Search::with_deliveries, it has handover_of() each event that has one, by event id.
  std::map<std::int64_t, Handover> handovers{};
};
/// Returns a page of at most a few hundred events. It ends early, perhaps empty, once a million events or 64 MiB
/// of payloads have been searched. Only a page without `next` is the last.
[[nodiscard]] FoundEvents find_events(IEventRepository& store, const Search& search, const Page& page = {});
/// Works like IEventRepository::scan(), also for a subscription. It leaves Search::passes() to the visitor, but
/// skips the events that Search::payload_test refuses, which do not count towards the page's limit.
void scan_search(IEventRepository& store, const Search& search, Page page, const SummaryVisitor& visit);

/// Returns the event's failure reason with a `*` for each id, number, time and mail address, so that it matches the
/// reason as a glob. Status and error codes stay: `HTTP 422: order 4711 is unknown` gives `HTTP 422: order * is
/// unknown`.
[[nodiscard]] std::string cause_of(const EventSummary& event);

struct GroupBy {
  bool reason{false};  ///< Reasons are compared by cause_of().
  bool type{false};
  /// The destination is the route or subscription, or CHANNEL:TOPIC if no known route takes the event.
  bool destination{false};

  /// Parses `reason,type,destination`, or some of them.
  [[nodiscard]] static GroupBy parse(std::string_view text);
};

/// Holds the first few values that a group's events have in one field.
struct GroupValues {
  std::set<std::string, std::less<>> some{};
  bool more{false};
};

/// Dead events never share a group with those that are tried again, and each subscription has groups of its own.
struct FailureGroup {
  std::string id{};  ///< The search term `group` takes it. It is derived from what the events share, so it is stable.
  std::string subscription{};  ///< The subscription is empty for the failures of routes.
  bool dead{false};
  std::uint64_t count{0};
  Timestamp first{};  ///< `first` and `last` are the earliest and the latest of its events' last attempts.
  Timestamp last{};
  GroupValues reasons{};
  GroupValues types{};
  GroupValues destinations{};
  std::string example{};  ///< The example is one event's reason, unchanged.
};

struct FailureGroups {
  std::vector<FailureGroup> groups{};  ///< The largest comes first.
  std::uint64_t others{0};             ///< The number of failures that are in none of the listed groups.
};
/// Returns up to `limit` groups of the failed events and deliveries that the search finds. Counts are exact. Memory is
/// bounded, so among many thousand groups the small ones are counted as `others`.
[[nodiscard]] FailureGroups group_failures(IEventRepository& store, Search search, GroupBy by, std::size_t limit = 100);

/// Says which events to retry, cancel, send or replay. The default is every event.
struct ChangeRequest {
  Search search{};
  std::vector<std::string> numbers{};       ///< If there are any, only Search::subscription applies besides.
  std::string reason{"cancelled by hand"};  ///< The reason is kept with what is cancelled.
  bool dry_run{false};                      ///< If true, nothing is changed, and the result says what would be.
  std::size_t batch{500};                   ///< One transaction changes at most so many events; from 1.
  std::optional<std::size_t> limit{};       ///< A retry or cancellation by search stops after so many.
  std::function<void(std::size_t changed)> progress{};  ///< The callback gets the total so far after each step.
  bool again{false};  ///< If true, send_events() takes delivered and cancelled events too.
};

struct ChangeResult {
  std::size_t changed{0};
  /// The list has each number that was not changed, and why. A search adds only events that it has tried in vain.
  std::vector<std::pair<std::string, std::string>> refused{};
  std::size_t deliveries{0};  ///< How many of `changed` are deliveries of subscriptions that were not named.
  std::size_t left_out{0};    ///< How many deliveries matched but were skipped, as Search::with_deliveries is off.
};
/// Makes failed events or deliveries, dead or not, due now with all their attempts.
ChangeResult retry_events(IEventRepository& store, const ChangeRequest& request);
/// Cancels pending and failed events or deliveries for good. If a write-once relay may have read one of the events, it
/// waits about 3 s to learn whether its delivery had begun. Such an event stays cancelled, but counts as refused.
/// A number also cancels the event's unfinished deliveries, whatever its status. They are spared by
/// Search::routes_only, and without Search::with_deliveries also if the event's route has failed and is given up.
ChangeResult cancel_events(IEventRepository& store, const ChangeRequest& request);
/// Makes scheduled and failed events due now with all their attempts. With ChangeRequest::again, delivered and
/// cancelled ones go to their route once more, under their own number. A search without statuses takes only the
/// scheduled events, or with `again` only the delivered ones. An event with a Handover goes to its subscriptions again.
ChangeResult send_events(IEventRepository& store, const ChangeRequest& request);
/// Queues the events that the subscription wants, whether it had them or not, and returns how many. Statuses in the
/// search refer to its deliveries.
std::size_t replay_events(IEventRepository& store, const Subscription& subscription, const ChangeRequest& request);

/// Names the aggregate that purge_aggregate() erases. Type and id are compared byte for byte.
struct AggregatePurge {
  std::string type{};
  std::string id{};
  bool unfinished{false};                  ///< If true, what is still owed is cancelled, and erased too.
  bool dry_run{false};                     ///< If true, nothing is changed, and the result says what would be.
  Duration wait{std::chrono::minutes{1}};  ///< So long it waits for events that relays are sending.
};

struct AggregatePurgeResult {
  std::size_t purged{0};
  std::size_t owed{0};  ///< So many events were unfinished for a route or subscription, dead ones included.
  /// So many events are still there. Without AggregatePurge::unfinished that is all of them, if any is owed. Otherwise
  /// they are still being sent, a foreign key protects them, or the application has to delete them from its own table.
  std::size_t left{0};
  std::vector<std::string> copies{};  ///< The places out of Waybill's reach that may still have the data.
};
/// Deletes the aggregate's events, archived or not, with their attempts, deliveries and recorded answers. They count as
/// purged. It works in short transactions while relays run, and can be repeated. It needs WAYBILL_WITH_RECONCILE.
AggregatePurgeResult purge_aggregate(IEventRepository& store, const AggregatePurge& request);

/// Pauses or resumes destinations, or makes running relays probe them now. The store keeps it for all relays.
struct DestinationCommand {
  enum class Kind { pause, resume, try_now };
  Kind kind{Kind::pause};
  /// Each is a route's pattern, name or URL, or else a subscription's name, with or without `subscription:` before it.
  std::vector<std::string> names{};
  bool all_routes{false};  ///< Set either this or `names`. It includes no subscription.
  std::string by{};
  std::string reason{};                    ///< The reason is shown with a pause, and has at most 1000 bytes.
  std::vector<RouteOptions> new_routes{};  ///< These can be named although no relay has run with them yet.
};

struct CommandedDestination {
  std::string name{};
  std::string pattern{};  ///< The pattern is empty for a subscription.
  /// False if the destination was so already, or is not probed because an operator has paused it.
  bool changed{false};
  /// A relay has reported it or one of its endpoints to be down, or a try has found events that waited for a retry.
  bool down{false};
  std::optional<Pause> paused{};  ///< The operator's pause, as it is after the command.
};

struct CommandResult {
  std::vector<CommandedDestination> destinations{};
  /// These subscriptions may have been meant, but are unchanged: all with `all_routes`, else those named like a route.
  std::vector<std::string> left_out{};
};
/// Changes nothing if a name is unknown. Once a pause has returned, no relay begins another batch for its destinations.
CommandResult apply_command(IEventRepository& store, const DestinationCommand& command);

/// Returns whether a running relay is listed; a process that only consumes is none. A program that calls Relay::step()
/// itself delivers without being listed.
[[nodiscard]] bool is_relay_listed(IEventRepository& store);

}  // namespace waybill
