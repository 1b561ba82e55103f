#include "waybill/breaker.hpp"

#include <algorithm>

#include "utf8.hpp"
#include "waybill/error.hpp"

namespace waybill {
namespace {

constexpr std::size_t kRampEnd = 1024;  // from here on a batch is not shortened any more
constexpr Duration kLongestWish = std::chrono::hours{24};

}  // namespace

BreakerOptions BreakerOptions::parse(std::string_view text) {
  const std::size_t comma = text.find(',');
  const Duration first = parse_duration(text.substr(0, comma)).value_or(Duration{0});
  const Duration longest =
      comma == std::string_view::npos ? first : parse_duration(text.substr(comma + 1)).value_or(Duration{0});
  if (first <= Duration{0} || longest < first)
    throw ConfigError("'" + utf8::for_message(text) +
                      "' is no pause of a breaker; write the first and the longest one, such as 1s,30s");
  return {first, longest};
}

Breaker::State Breaker::state(Timestamp now) const noexcept {
  if (!tripped_) return State::closed;
  // A clock that stepped back must not keep the route shut for longer than one pause.
  return now < open_until_ && open_until_ - now <= pause_ ? State::open : State::probing;
}

std::size_t Breaker::allowance(Timestamp now) const noexcept {
  switch (state(now)) {
    case State::open:
      return 0;
    case State::probing:
      return 1;
    case State::closed:
      break;
  }
  return ramp_;
}

void Breaker::succeeded() noexcept {
  if (tripped_)
    ramp_ = 2;
  else if (ramp_ != kAll)
    ramp_ = ramp_ * 2 < kRampEnd ? ramp_ * 2 : kAll;
  tripped_ = false;
  pause_ = Duration{0};
}

void Breaker::unavailable(Timestamp now, Duration wish) noexcept {
  const Duration doubled = tripped_ ? pause_ * 2 : options_.first_pause;
  pause_ = std::max(std::min(doubled, options_.max_pause), std::min(wish, kLongestWish));
  tripped_ = true;
  open_until_ = now + pause_;
}

void Breaker::prolong(Timestamp now, Duration wish) noexcept {
  wish = std::min(wish, kLongestWish);
  if (wish <= Duration{0} || (state(now) == State::open && now + wish <= open_until_)) return;
  tripped_ = true;
  pause_ = std::max(pause_, wish);
  open_until_ = now + wish;
}

void Breaker::end_pause(Timestamp now) noexcept { open_until_ = std::min(open_until_, now); }

}  // namespace waybill
