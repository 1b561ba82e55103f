// Reconciliation compares a store's delivered events with the event numbers that a receiver (the "other side") has.
//
// A store may have more events than fit into memory, so both passes use an external sort. The expected events are
// sorted by number and looked up on the other side. The absent ones are sorted by id, so that they can be sent again in
// their order. They are judged only after all lookups, because an absent event need not be lost: it may have gone
// elsewhere, be too recent, or be older than what the other side remembers.

#include "waybill/reconcile.hpp"

#include <set>

#include "core/internal/hash.hpp"
#include "core/internal/quoting.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/subscription_commands.hpp"
#include "core/internal/wording.hpp"
#include "features/reconcile/expected.hpp"

namespace waybill::reconciling {
namespace {

/// The clocks of the producer, the store and the other side may differ by so much.
constexpr std::chrono::minutes kClockTolerance{5};
constexpr std::size_t kMaxUncertainKindExamples = 5;

void check_request(const ReconcileRequest& request) {
  const EventFilter& filter = request.search.filter;
  if (!filter.statuses.empty() || filter.dead || filter.due || filter.lease_expired || filter.ids)
    throw ConfigError("a reconciliation can't select events by status or by id");
  if (request.search.payload_test) throw ConfigError("a reconciliation reads no payloads, so it can't select by them");
  if (request.grace < Duration{0} || request.kept_for.value_or(Duration{0}) < Duration{0})
    throw ConfigError("a reconciliation takes no negative duration");
  if (request.send_again && request.include_undelivered)
    throw ConfigError("only delivered events can be sent again; leave out --include-undelivered");
}

// One run of reconcile(). It counts each expected event in exactly one category of the result.
class ReconciliationRun {
 public:
  ReconciliationRun(IEventRepository& store, IArrivals& arrivals, const ReconcileRequest& request)
      : store_(store), arrivals_(arrivals), request_(request), subscription_(request.search.subscription) {}

  Reconciliation run() {
    look_up_expected_events();
    classify_absent_events(coverage());
    const bool is_purged = account_for_purge();
    if (result_.arrived == 0) explain_no_arrival();
    if (result_.missing > 0)
      result_.verdict = Reconciliation::Verdict::missing;
    else if (result_.arrived > 0 && result_.too_old + result_.uncertain == 0 && !is_purged)
      result_.verdict = Reconciliation::Verdict::complete;
    return std::move(result_);
  }

 private:
  /// Asks the other side for the expected events in batches. It counts those that have arrived, and puts the others
  /// into `absent_events_` under their id in hexadecimal digits of fixed width, so that they sort by id.
  void look_up_expected_events() {
    detail::ExternalSort expected;
    result_.undelivered = read_expected_events(store_, request_, paths_, expected);
    for (auto entry = expected.next(); entry;) {
      std::vector<std::string> numbers;
      std::vector<std::string> events;
      while (entry && numbers.size() < kMaxEventsPerStatement) {
        numbers.push_back(entry->first);
        events.push_back(std::move(entry->second));
        // An event that was archived during the walk was read twice.
        while (entry && entry->first == numbers.back()) entry = expected.next();
      }
      const std::vector<bool> found = arrivals_.contains(numbers);
      for (std::size_t at = 0; at < numbers.size(); ++at) {
        const ExpectedEvent one = ExpectedEvent::deserialized(events[at]);
        if (found.at(at)) {
          ++result_.arrived;
          paths_.record_arrival(one.path);
        } else {
          absent_events_.add(detail::hex_digits(static_cast<std::uint64_t>(one.event.id)), events[at]);
        }
      }
    }
  }

  /// Returns from which time on the other side's records are complete; an empty result means always. The caller's
  /// `kept_for` replaces the other side's own estimate. Its maximum says that nothing is ever deleted, which is
  /// believed unless a deletion is on record.
  Coverage coverage() {
    Coverage known = arrivals_.coverage();
    result_.notes = known.notes;
    if (!known.complete_from) return {};
    if (request_.kept_for == Duration::max()) return known.has_deleted ? known : Coverage{};
    if (request_.kept_for)
      return {store_.now() - *request_.kept_for,
              "the other side keeps only " + format_duration(*request_.kept_for) + "; --since leaves older events out"};
    return {known.complete_from, known.reason + "; if you know how long it keeps them, say so with --kept-for"};
  }

  /// Counts each absent event under the first reason that excuses it, or else as missing. attribute_absent_event()
  /// (attribution.hpp) infers from the routes and from the arrivals whether the event was meant for the other side. An
  /// event is `forgotten` if the other side may have deleted its record, and `unattributed` if it is archived, so that
  /// nobody knows whether the subscription was given it.
  void classify_absent_events(const Coverage& known) {
    std::uint64_t forgotten = 0;
    std::uint64_t unattributed = 0;
    while (const auto entry = absent_events_.next()) {
      const ExpectedEvent one = ExpectedEvent::deserialized(entry->second);
      const Attribution attribution = attribute_absent_event(paths_.evidence_for(one.path));
      if (attribution == Attribution::sent_elsewhere)
        ++result_.elsewhere;
      else if (one.event.time && request_.grace > Duration{0} && *one.event.time > start_ - request_.grace)
        ++result_.too_recent;
      else if (one.event.archived && !subscription_.empty())
        ++unattributed;
      else if (known.complete_from &&
               std::max(one.earliest_arrival, Timestamp{}) - kClockTolerance < *known.complete_from)
        ++forgotten;
      else if (attribution == Attribution::uncertain)
        count_uncertain(one);
      else
        report_missing(one.event, attribution == Attribution::to_be_resent);
    }
    resend_batch();
    result_.too_old = forgotten + unattributed;
    add_note_with_count(forgotten, " can't be judged: " + known.reason);
    add_note_with_count(unattributed, " can't be judged: the archive does not record which subscriptions got an event");
    add_note_with_count(result_.elsewhere, " not expected: the URL of the route or subscription names another place");
    explain_uncertain();
    if (!request_.send_again) return;
    add_note_with_count(
        unsafe_to_resend_count_,
        " not sent again: no arrival shows that the destination leads to this side. If you know that it does, use " +
            std::string{subscription_.empty() ? "`waybill send --again`" : "`waybill replay`"});
    add_note_with_count(missing_archived_count_, " not sent again: the archive's events can't be sent");
    add_note_with_count(result_.missing - missing_archived_count_ - unsafe_to_resend_count_ - result_.sent_again,
                        " not sent again: " + (resend_refusal_reason_.empty() ? "changed meanwhile, or no longer wanted"
                                                                              : resend_refusal_reason_));
  }

  void count_uncertain(const ExpectedEvent& one) {
    ++result_.uncertain;
    if (one.path.has_route_and_subscription)
      ++uncertain_route_or_subscription_count_;
    else if (uncertain_kind_examples_.size() < kMaxUncertainKindExamples)
      uncertain_kind_examples_.insert(
          printable_line(one.event.event_type + (one.topic.empty() ? "" : " in " + one.topic)));
  }

  void explain_uncertain() {
    std::string kinds;
    for (const std::string& kind : uncertain_kind_examples_) kinds.append(kinds.empty() ? "" : ", ").append(kind);
    add_note_with_count(result_.uncertain - uncertain_route_or_subscription_count_,
                        " can't be judged: nothing shows that this side gets events such as " + kinds +
                            "; select those that it gets with --route, --topic or --type");
    add_note_with_count(
        uncertain_route_or_subscription_count_,
        " can't be judged: a route and a subscription both take them; name the one that leads to this side with "
        "--route or --subscription");
  }

  void report_missing(const MissingEvent& event, bool may_be_resent) {
    ++result_.missing;
    if (request_.on_missing) request_.on_missing(event);
    if (event.archived) ++missing_archived_count_;
    if (!event.archived && !may_be_resent) ++unsafe_to_resend_count_;
    if (!request_.send_again || event.archived || !may_be_resent || !resend_refusal_reason_.empty()) return;
    resend_batch_.emplace(event.id, event.event_no);
    if (resend_batch_.size() == kMaxEventsPerStatement) resend_batch();
  }

  void resend_batch() {
    if (resend_batch_.empty()) return;
    ChangeRequest change{.again = true};
    change.search.filter.statuses = {Status::succeeded};
    std::vector<std::int64_t>& ids = change.search.filter.ids.emplace();
    for (const auto& [id, number] : resend_batch_) ids.push_back(id);
    // After a purge, the id may belong to another event.
    change.search.tests.emplace_back([this](const EventSummary& event) {
      return resend_batch_.contains({event.id, std::string{event.event_no}});
    });
    try {
      result_.sent_again += subscription_.empty()
                                ? send_events(store_, change).changed
                                : replay_events(store_, require_subscription(store_, subscription_), change);
    } catch (const StorageError& error) {
      if (error.code() != ErrorCode::invalid) throw;
      resend_refusal_reason_ = error.what();  // The caller still needs the list, to send them in another way.
    }
    resend_batch_.clear();
  }

  /// Returns whether the store's records show that a purge has reached the period that was asked for.
  bool account_for_purge() {
    Stats stats;
    store_.services().read_counters(stats);
    result_.purged = stats.purged;
    if (stats.purged == 0) return false;
    const std::optional<Timestamp> until = purged_until(store_);
    const std::optional<Timestamp>& since = request_.search.filter.created_from;
    if (since && until && *until < *since) return false;
    result_.notes.push_back(
        "the store has purged " + counted(stats.purged, "event") + ", which can't be compared; " +
        (until ? "none was delivered after " + format_short(*until) + " UTC" : "it has no record of their times"));
    return since && until;
  }

  void explain_no_arrival() {
    if (result_.missing + result_.too_old + result_.uncertain + result_.elsewhere > 0)
      result_.notes.emplace_back("none has arrived: is the other side meant to get these events, under these numbers?");
    else if (result_.too_recent > 0)
      result_.notes.push_back("nothing was judged: all events are within the --grace of " +
                              format_duration(request_.grace));
    else if (result_.undelivered > 0)
      result_.notes.emplace_back(
          "nothing was judged: no event is delivered; if another program sends them, add --include-undelivered");
    else
      result_.notes.emplace_back("nothing was judged: no event matches");
  }

  void add_note_with_count(std::uint64_t events, const std::string& text) {
    if (events > 0) result_.notes.push_back(counted(events, "event") + text);
  }

  IEventRepository& store_;
  IArrivals& arrivals_;
  const ReconcileRequest& request_;
  const std::string& subscription_;
  Timestamp start_{store_.now()};
  DeliveryPaths paths_{store_, arrivals_, request_};
  detail::ExternalSort absent_events_;
  std::set<std::pair<std::int64_t, std::string>> resend_batch_;  ///< These ids and numbers are about to be sent again.
  // The number of missing events that are in the archive.
  std::uint64_t missing_archived_count_{0};
  // The number of other missing events that must not be sent again.
  std::uint64_t unsafe_to_resend_count_{0};
  // The number of uncertain events that a subscription wants too.
  std::uint64_t uncertain_route_or_subscription_count_{0};
  // Examples of the kinds of the other uncertain events.
  std::set<std::string> uncertain_kind_examples_;
  std::string resend_refusal_reason_;  ///< Why the store sends nothing again.
  Reconciliation result_;
};

}  // namespace
}  // namespace waybill::reconciling

namespace waybill {

std::string_view to_string(Reconciliation::Verdict verdict) noexcept {
  if (verdict == Reconciliation::Verdict::complete) return "complete";
  return verdict == Reconciliation::Verdict::missing ? "missing" : "inconclusive";
}

Reconciliation reconcile(IEventRepository& store, IArrivals& arrivals, const ReconcileRequest& request) {
  reconciling::check_request(request);
  return reconciling::ReconciliationRun(store, arrivals, request).run();
}

}  // namespace waybill
