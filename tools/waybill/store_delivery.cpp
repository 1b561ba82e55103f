#include "store_delivery.hpp"

#include <unistd.h>

#include <algorithm>

#include "store_file.hpp"
#include "store_setup.hpp"
#include "subscriptions/built_in.hpp"
#include "text.hpp"

namespace waybill::cli {
namespace {

/// The rows of an adopted table are also looked for by time.
bool tells_of_all_work(const Session& session) {
  const Url url = session.store_url();
  const std::string* table = url.option("table");
  return url.scheme == "sqlite" && !session.common.table &&
         (table == nullptr || *table == "biz_outbox_event" || *table == "biz_message_event");
}

// Not between lines that scroll by, and not from several stores onto one line.
bool shows_progress(const StorePlan& plan) {
  const CommonOptions& common = plan.session.common;
  const auto prints = [](const RouteArgument& route) { return route.url.starts_with("stdout:"); };
  return plan.arguments.drain && plan.name.empty() && ::isatty(STDERR_FILENO) == 1 && !common.quiet && !common.json &&
         common.log_format != "json" && !plan.session.debug_log() &&
         (::isatty(STDOUT_FILENO) != 1 || std::none_of(plan.routes.begin(), plan.routes.end(), prints));
}

LogSink beside_progress(LogSink log) {
  return [sink = std::move(log)](LogLevel level, std::string_view line) {
    DrainProgress::clear();
    sink(level, line);
  };
}

std::unique_ptr<IEventRepository> open_for_delivery(const StorePlan& plan) {
  if (plan.arguments.create_tables) create_missing_tables(plan.session);
  return plan.session.open(OpenMode::read_write);
}

std::unique_ptr<BesideRoutes> beside_routes(const StorePlan& plan, Observer& observer, ITelemetry& metrics,
                                            const LogSink& log) {
  if constexpr (kWithSubscriptions) return serve_subscriptions(plan, observer, metrics, log);
  return std::make_unique<BesideRoutes>();
}

std::vector<OutageWatch::Destination> watched_routes(const StorePlan& plan) {
  std::vector<OutageWatch::Destination> destinations;
  destinations.reserve(plan.routes.size());
  for (std::size_t at = 0; at < plan.routes.size(); ++at) {
    const RouteArgument& route = plan.routes[at];
    destinations.push_back({Outage::key_of_route(route.pattern), name_of(route), plan.gates[at], route.pause_after});
  }
  return destinations;
}

ListedRelay roster_line(const StorePlan& plan, const std::string& owner) {
  ListedRelay relay{owner, plan.arguments.lease};
  for (std::size_t at = 0; at < plan.routes.size(); ++at)
    relay.routes.push_back({name_of(plan.routes[at]), plan.routes[at].pattern.to_string(), plan.workers[at]});
  return relay;
}

}  // namespace

StoreDelivery::StoreDelivery(const StorePlan& plan, Observer& observer, ITelemetry& metrics)
    : plan_(plan),
      shows_progress_(shows_progress(plan)),
      log_(shows_progress_ ? beside_progress(plan.session.log()) : plan.session.log()),
      store_(open_for_delivery(plan)),
      options_(steered(plan.runner_options())),
      routes_(states_of(plan.routes)),
      tally_(routes_, metrics),
      steering_(routes_, plan.gates, log_),
      outages_(watched_routes(plan), log_),
      share_(plan),
      entry_(roster_line(plan, options_.relay.claim.owner), store_file(plan.session.store_url()).path),
      board_({routes_, plan.gates, steering_, tally_, entry_, spares_flash(plan.session.store_url()),
              plan.arguments.drain},
             log_),
      subscriptions_(beside_routes(plan, observer, tally_, log_)),
      runner_(
          [this, &observer] { return share_.watch(observer.trace_store(plan_.session.open(OpenMode::read_write))); },
          plan.route_opener(plan.session.transports, observer, transport_context()), options_, tally_, log_) {}

RunnerOptions StoreDelivery::steered(RunnerOptions options) {
  options.trust_wakeups = tells_of_all_work(plan_.session);
  options.steer = [this](IEventRepository& own) {
    subscriptions_->notice(own);
    const bool has_news = share_.has_news();
    const auto stopwatch = std::chrono::floor<Duration>(std::chrono::steady_clock::now().time_since_epoch());
    const bool has_work = outages_.look(own, stopwatch);
    return steering_.follow(own) || has_news || has_work;
  };
  options.on_activity = [this] { chores_.stir(); };
  return options;
}

OpenContext StoreDelivery::transport_context() const {
  OpenContext context = plan_.session.transport_context(log_);
  context.open_store = [&session = plan_.session] { return session.open(OpenMode::read_write); };
  return context;
}

// A gate goes by the clock of whichever store asks it, and takes a step of more than a second for time that has passed.
void StoreDelivery::warn_of_clock() {
  if (!plan_.shares_a_route()) return;
  const Timestamp time = store_->now();
  const Duration difference = std::chrono::abs(time - SystemClock{}.now());
  if (difference > std::chrono::seconds{1})
    log_(LogLevel::warning, "its clock differs from this machine's by " + format_age(difference) +
                                "; the rates and breakers that it shares with other stores need clocks that agree");
}

void StoreDelivery::open() {
  runner_.open();
  subscriptions_->open();
  warn_of_clock();
  upkeep_ = std::make_unique<BackgroundUpkeep>(plan_.arguments.upkeep, plan_.session, plan_.arguments.drain);
  board_.open(*store_);  // a relay that can't begin leaves no note
  if (shows_progress_) progress_.emplace();
  doing_chores_ = chores_.start([this](bool stirred) {
    const std::optional<Duration> wait = board_.look(*store_, stirred);
    return progress_ ? sooner(wait, progress_->show(runner_.total(), *store_)) : wait;
  });
}

RunSummary StoreDelivery::run() {
  subscriptions_->begin();
  RunSummary summary = runner_.run();
  dead_deliveries_ = subscriptions_->end(summary);
  upkeep_->drained();
  return summary;
}

StoreReport StoreDelivery::close(const RunSummary& summary) {
  doing_chores_.reset();
  std::unique_lock lock(upkeep_mutex_);
  std::unique_ptr<BackgroundUpkeep> upkeep = std::move(upkeep_);
  lock.unlock();  // its end may wait for the store
  upkeep.reset();
  outages_.last_look(*store_);
  board_.close(*store_);
  if (progress_) DrainProgress::clear();
  try {
    return {summary, store_->backlog().depth(), dead_deliveries_};
  } catch (const StorageError&) {
    return {summary, std::nullopt, dead_deliveries_};
  }
}

void StoreDelivery::stop() {
  const std::lock_guard lock(upkeep_mutex_);
  if (upkeep_) upkeep_->stop();  // first, or a drain that is stopped might still begin its pass
  subscriptions_->stop(false);
  runner_.stop();
}

void StoreDelivery::stop_now() {
  subscriptions_->stop(true);
  runner_.stop_now();
}

}  // namespace waybill::cli
