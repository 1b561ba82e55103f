#include "relay_output.hpp"

#include <algorithm>
#include <cstdio>
#include <utility>

#include "text.hpp"

namespace waybill::cli {
namespace {

const char* outcome_word(Outcome::Kind kind) {
  switch (kind) {
    case Outcome::Kind::delivered:
      return "delivered";
    case Outcome::Kind::retry:
      return "failed";
    case Outcome::Kind::rejected:
      return "rejected";
    case Outcome::Kind::unavailable:
      return "destination unavailable";
    case Outcome::Kind::not_attempted:
      break;
  }
  return "not attempted";
}

class LoggedTransport final : public ITransport {
 public:
  LoggedTransport(std::unique_ptr<ITransport> inner, std::string route, std::function<void(std::string_view)> debug)
      : inner_(std::move(inner)), route_(std::move(route)), debug_(std::move(debug)) {}

  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    debug_(route_ + " is given " + counted(events.size(), "event"));
    std::vector<Outcome> outcomes = inner_->deliver(events, budget);
    for (std::size_t at = 0; at < std::min(events.size(), outcomes.size()); ++at) {
      const Event& event = events[at];
      const Outcome& outcome = outcomes[at];
      debug_(route_ + " " + shown_number(event.event_no) + " (" + event.event_type + ", " +
             counted(event.event_payload.size(), "byte") + ", attempt " +
             std::to_string(std::int64_t{event.retry_count} + 1) + "): " + outcome_word(outcome.kind) +
             (outcome.reason.empty() || outcome.kind == Outcome::Kind::delivered ? "" : ": " + outcome.reason));
    }
    return outcomes;
  }
  [[nodiscard]] std::string finished() const override { return inner_->finished(); }

 private:
  std::unique_ptr<ITransport> inner_;
  std::string route_;
  std::function<void(std::string_view)> debug_;
};

}  // namespace

std::optional<Duration> DrainProgress::show(const StepResult& total, IEventQueries& store) noexcept {
  showing_.run_if_due([&] {
    const std::uint64_t done = total.delivered + total.dead;
    try {
      counting_.want();
      counting_.run_if_due([&] { all_ = done + store.backlog().depth(); });
    } catch (const StorageError&) {
      all_.reset();  // the workers tell what is wrong
    }
    const auto took = std::chrono::ceil<Duration>(std::chrono::steady_clock::now() - begun_);
    std::string line =
        "delivered " + std::to_string(total.delivered) + ", failed " + std::to_string(total.retried + total.rejected);
    if (all_) line += ", left " + std::to_string(*all_ - std::min(*all_, done));
    const double rate = static_cast<double>(total.delivered) / std::chrono::duration<double>(took).count();
    std::fprintf(stderr, "\r%s (%s, %.0f/s)\x1b[K\r", line.c_str(), format_age(took).c_str(), rate);
  });
  showing_.want();
  return showing_.wait();
}

void DrainProgress::clear() noexcept { std::fputs("\r\x1b[K", stderr); }

std::unique_ptr<ITransport> with_debug_log(std::unique_ptr<ITransport> transport, std::string route,
                                           std::function<void(std::string_view)> debug) {
  if (!debug) return transport;
  return std::make_unique<LoggedTransport>(std::move(transport), std::move(route), std::move(debug));
}

}  // namespace waybill::cli
