#include "route_board.hpp"

#include <algorithm>
#include <utility>

#include "text.hpp"

namespace waybill::cli {
namespace {

/// `HTTP 503`, `refused`: without the details that differ from one probe to the next.
std::string_view kind_of_error(std::string_view error) { return error.substr(0, error.find_first_of(":(")); }

}  // namespace

RouteBoard::RouteBoard(Sources sources, LogSink log) : sources_(std::move(sources)), log_(std::move(log)) {
  if (!sources_.drains) return;
  // Most drains are over before anybody could ask.
  for (Chore* chore : {&signing_, &counting_, &history_}) chore->want_in(std::chrono::seconds{2});
}

void RouteBoard::open(IEventRepository& store) noexcept {
  sign(store);
  note_states(store);
}

std::optional<Duration> RouteBoard::look(IEventRepository& store, bool stirred) noexcept {
  if (stirred)
    for (Chore* chore : {&states_, &counting_, &unroutable_}) chore->want();
  sign(store);
  note_states(store);
  warn_unroutable(store);
  note_history(store);
  const std::optional<Duration> wait = sooner(states_.wait(), unroutable_.wait());
  if (sources_.spares_flash) return wait;
  return sooner(sooner(wait, signing_.wait()), sooner(counting_.wait(), history_.wait()));
}

void RouteBoard::close(IEventRepository& store) noexcept {
  closing_ = true;
  for (Chore* chore : {&signing_, &states_, &counting_, &history_, &unroutable_}) chore->want_in(Duration{0});
  last_warning_.clear();
  note_states(store);
  warn_unroutable(store);
  note_history(store);
  attempt(signing_, [&] { sources_.entry.leave(store); });
}

void RouteBoard::attempt(Chore& chore, const std::function<void()>& task) noexcept {
  if (closing_ && !last_warning_.empty()) return;  // the end does not wait for the store once for each chore
  try {
    chore.run_if_due(task);
  } catch (const std::exception& error) {
    if (std::exchange(last_warning_, error.what()) != error.what())
      log_(LogLevel::warning, "looking after the routes: " + last_warning_);
  }
}

void RouteBoard::sign(IEventRepository& store) noexcept {
  if (sources_.spares_flash) return;
  attempt(signing_, [&] {
    if (!sources_.entry.sign(store)) return;
    noted_.clear();  // others keep only the routes of those who are listed
    states_.want();
  });
  if (sources_.entry.must_renew()) signing_.want();
}

void RouteBoard::note_states(IEventRepository& store) noexcept {
  attempt(states_, [&] {
    std::vector<RouteState> routes = sources_.routes;
    bool changed = noted_.empty() || closing_;
    for (std::size_t at = 0; at < routes.size(); ++at) {
      routes[at].destination = sources_.gates[at]->state();
      if (closing_) routes[at].longest_pause = Duration{0};
      changed = changed || is_news(routes[at], noted_[at].destination);
    }
    if (!changed) return;
    save_routes(store, routes, {sources_.entry.id(), [&] { return sources_.entry.others(store); }, closing_});
    noted_ = std::move(routes);
  });
}

// One more probe that fails in the same way is none, unless somebody has asked for it.
bool RouteBoard::is_news(const RouteState& route, const DestinationState& noted) const {
  const DestinationState& state = route.destination;
  if (state == noted) return false;
  if (!state.down_since && state.endpoints_paused == 0 && !sources_.spares_flash) return true;
  const Timestamp asked = sources_.steering.last_try();
  const bool is_answer = noted.last_error_time < asked && state.last_error_time >= asked;
  const bool has_wished = state.next_try != noted.next_try &&
                          state.next_try > state.last_error_time.value_or(Timestamp{}) + route.longest_pause;
  const auto is_same = [](const PausedEndpoint& a, const PausedEndpoint& b) {
    return a.name == b.name && a.since == b.since && kind_of_error(a.error) == kind_of_error(b.error);
  };
  return is_answer || has_wished || state.down_since != noted.down_since ||
         state.endpoints_paused != noted.endpoints_paused ||
         !std::equal(state.endpoints.begin(), state.endpoints.end(), noted.endpoints.begin(), noted.endpoints.end(),
                     is_same) ||
         kind_of_error(state.last_error) != kind_of_error(noted.last_error);
}

void RouteBoard::note_history(IEventRepository& store) noexcept {
  if (sources_.spares_flash) return;
  const auto keep = [this](const RouteSamples& samples) {
    for (const auto& [pattern, sample] : samples) unwritten_[pattern].add(sample);
    if (!samples.empty()) history_.want();
  };
  keep(sources_.tally.take());
  attempt(counting_, [&] {
    const RouteFilter filter = filter_of(sources_.routes);
    const std::vector<std::uint64_t> counts = filter.size() == 1 && accepts_all(filter)
                                                  ? std::vector<std::uint64_t>{store.backlog().depth()}
                                                  : count_by_route(store.backlog_by_channel(), filter);
    if (std::exchange(backlog_, counts) != counts || !unwritten_.empty())
      keep(backlog_samples(sources_.routes, counts));
  });
  // Samples that fail are dropped: a part of them may have been written.
  attempt(history_, [&] { add_to_history(store, store.now(), std::exchange(unwritten_, {})); });
  // Workers that claim nothing hear nothing of new events.
  const auto is_shut = [](const auto& gate) { return gate->is_paused() || gate->is_down(); };
  if (std::all_of(sources_.gates.begin(), sources_.gates.end(), is_shut) && !counting_.wait())
    counting_.want_in(kByMinute.step);
}

void RouteBoard::warn_unroutable(IEventRepository& store) noexcept {
  attempt(unroutable_, [&] {
    const RouteFilter routes = filter_of(sources_.routes);
    if (accepts_all(routes)) return;
    if (const std::uint64_t count = count_unroutable(store, routes); count > 0)
      log_(LogLevel::warning, counted(count, "event") + " unroutable: no --to takes their channel and topic");
  });
}

}  // namespace waybill::cli
