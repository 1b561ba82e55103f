#include "http/http_outcome.hpp"

#include <curl/curl.h>

#include <algorithm>
#include <array>
#include <charconv>

namespace waybill::transports {
namespace {

using Blames = Verdict::Blames;
using Kind = Outcome::Kind;

constexpr long kForbidden = 403;
constexpr long kGone = 410;
constexpr long kTooMany = 429;
constexpr long kBusy = 503;

struct StatusRange {
  long from;
  long to;
  Kind kind;
  Blames blames;
};

/// The first that fits. Statuses that speak of the address, of who we are or of the destination's state are no fault of
/// the event: it waits. Some of them are given to a single bad event, too, by a firewall or a gateway. Any other 4xx is
/// retried, because a proxy answers 404 during a deployment, and a receiver that refuses today may be fixed tomorrow.
constexpr std::array<StatusRange, 10> kStatuses{{
    {200, 299, Kind::delivered, Blames::nobody},
    {300, 399, Kind::unavailable, Blames::endpoint},
    {401, 401, Kind::unavailable, Blames::endpoint},
    {403, 403, Kind::unavailable, Blames::either},
    {407, 407, Kind::unavailable, Blames::host},
    {kGone, kGone, Kind::unavailable, Blames::gone},
    {kTooMany, kTooMany, Kind::unavailable, Blames::endpoint},
    {502, 504, Kind::unavailable, Blames::either},
    {400, 599, Kind::retry, Blames::event},
    {0, 999, Kind::rejected, Blames::event},
}};

StatusRange meaning_of(long status, const HttpOptions& options) {
  if (options.deliver_on.count(status) != 0) return {status, status, Kind::delivered, Blames::nobody};
  if (options.reject_on.count(status) != 0) return {status, status, Kind::rejected, Blames::event};
  if (options.retry_on.count(status) != 0) return {status, status, Kind::retry, Blames::event};
  if (options.wait_on.count(status) != 0) return {status, status, Kind::unavailable, Blames::endpoint};
  return *std::find_if(kStatuses.begin(), kStatuses.end(),
                       [&](const StatusRange& range) { return status >= range.from && status <= range.to; });
}

/// Returns the seconds since 1970, or nullopt if the text is no date of HTTP.
std::optional<std::int64_t> parse_date(std::string_view text) {
  if (text.find_first_of(", ") == std::string_view::npos) return std::nullopt;
  // On 32 bits, libcurl's time_t may be narrower than ours.
  const auto at = static_cast<long>(curl_getdate(std::string(text).c_str(), nullptr));
  return at == -1 ? std::nullopt : std::optional<std::int64_t>{at};
}

}  // namespace

std::optional<Duration> parse_retry_after(std::string_view value, std::string_view date, Timestamp now) {
  while (!value.empty() && value.back() == ' ') value.remove_suffix(1);
  if (value.empty()) return std::nullopt;
  constexpr long kMostSeconds = 10L * 365 * 24 * 3600;
  long seconds = 0;
  const auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), seconds);
  const bool all_digits = std::all_of(value.begin(), value.end(), [](char c) { return c >= '0' && c <= '9'; });
  if (all_digits) return std::chrono::seconds{error == std::errc{} ? std::min(seconds, kMostSeconds) : kMostSeconds};
  const std::optional<std::int64_t> at = parse_date(value);
  if (!at) return std::nullopt;
  const std::int64_t ahead =
      *at - parse_date(date).value_or(std::chrono::floor<std::chrono::seconds>(now).time_since_epoch().count());
  return std::chrono::seconds{std::clamp<std::int64_t>(ahead, 0, kMostSeconds)};
}

bool is_success(long status, const HttpOptions& options) noexcept {
  return meaning_of(status, options).kind == Kind::delivered;
}

bool may_refuse_encoding(const Ended& ended) {
  constexpr std::array<long, 7> kOfOtherTrouble{407, 408, kGone, kTooMany, 502, kBusy, 504};
  return ended.kind == Ended::Kind::answered && ended.status >= 400 && ended.retry_after.empty() &&
         std::find(kOfOtherTrouble.begin(), kOfOtherTrouble.end(), ended.status) == kOfOtherTrouble.end();
}

Verdict judge(const Ended& ended, const HttpOptions& options, Timestamp now) {
  if (ended.kind == Ended::Kind::away) return {Blames::host, Outcome::unavailable(ended.reason)};
  if (ended.kind == Ended::Kind::silent) return {Blames::either, Outcome::unavailable(ended.reason)};
  const StatusRange meaning = meaning_of(ended.status, options);
  Verdict verdict{meaning.blames, {meaning.kind, "HTTP " + std::to_string(ended.status), {}}};
  Outcome& outcome = verdict.outcome;
  if (!ended.location.empty() && outcome.kind != Kind::delivered)
    outcome.reason += " to " + redact_url(ended.location) + ", which is not followed";
  if (!ended.reason.empty()) outcome.reason += ": " + ended.reason;
  if (outcome.kind == Kind::delivered || outcome.kind == Kind::rejected) return verdict;
  outcome.retry_after = parse_retry_after(ended.retry_after, ended.date, now);
  if (outcome.retry_after) outcome.retry_after = std::min(*outcome.retry_after, options.retry_after_max);
  if (outcome.kind != Kind::unavailable) return verdict;
  outcome.overloaded = ended.status == kBusy || ended.status == kTooMany;
  if (ended.status == kBusy && outcome.retry_after) verdict.blames = Blames::endpoint;
  return verdict;
}

void name_endpoint(Verdict& verdict, const Ended& ended, EndpointFields fields, bool is_alone) {
  Outcome& outcome = verdict.outcome;
  if (verdict.blames != Blames::host) outcome.endpoint = fields;
  outcome.maybe_all = verdict.blames == Blames::either && fields.any() && ended.status != kForbidden;
  if (!is_alone) return;
  outcome.never_counts = verdict.blames == Blames::endpoint || verdict.blames == Blames::gone;
  outcome.in_doubt = verdict.blames == Blames::either || outcome.never_counts;
}

}  // namespace waybill::transports
