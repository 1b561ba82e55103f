// A route's configured rate, as a token bucket that holds one second's events, and at least one.

#include "waybill/rate_limit.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <limits>
#include <utility>

#include "base/utf8.hpp"
#include "waybill/error.hpp"

namespace waybill {
namespace {

constexpr std::array<std::pair<std::string_view, double>, 3> kSecondsPerRateUnit{{{"/s", 1}, {"/m", 60}, {"/h", 3600}}};
constexpr int kMaxEventsPerRateUnit = 1'000'000;
/// Tokens are handed out only once a twentieth of a second's worth has gathered, so that claims do not become tiny.
constexpr double kTokenGrantsPerSecond = 20;
/// Workers read the store's clock at slightly different times. Only a larger step back means that the clock was set.
constexpr Duration kToleratedClockStepBack = std::chrono::seconds{1};

double in_seconds(Duration duration) { return std::chrono::duration<double>(duration).count(); }

}  // namespace

RateLimit RateLimit::parse(std::string_view text) {
  int number = 0;
  const char* const end = std::from_chars(text.data(), text.data() + text.size(), number).ptr;
  const std::string_view unit = text.substr(static_cast<std::size_t>(end - text.data()));
  for (const auto& [name, length] : kSecondsPerRateUnit) {
    if (unit != name || number < 1 || number > kMaxEventsPerRateUnit) continue;
    RateLimit limit;
    limit.per_second_ = number / length;
    limit.tokens_ = limit.bucket();
    return limit;
  }
  throw ConfigError("'" + utf8::for_message(text) + "' is no rate; write 100/s, 600/m or 5/h, 1 to 1000000 events");
}

double RateLimit::bucket() const noexcept { return std::max(1.0, per_second_); }

double RateLimit::portion() const noexcept { return std::max(1.0, per_second_ / kTokenGrantsPerSecond); }

std::size_t RateLimit::available(Timestamp now) {
  if (per_second_ == 0) return std::numeric_limits<std::size_t>::max();
  if (filled_ == Timestamp{} || now < filled_ - kToleratedClockStepBack) filled_ = now;
  if (now > filled_) {
    tokens_ = std::min(bucket(), tokens_ + per_second_ * in_seconds(now - filled_));
    filled_ = now;
  }
  return tokens_ < portion() ? 0 : static_cast<std::size_t>(tokens_);
}

void RateLimit::take(std::size_t events) noexcept {
  if (per_second_ != 0) tokens_ -= static_cast<double>(events);
}

void RateLimit::give_back(std::size_t events) noexcept {
  if (per_second_ != 0) tokens_ = std::min(bucket(), tokens_ + static_cast<double>(events));
}

Timestamp RateLimit::next_time(Timestamp now) {
  if (available(now) > 0) return now;
  return filled_ + std::chrono::ceil<Duration>(std::chrono::duration<double>((portion() - tokens_) / per_second_));
}

}  // namespace waybill
