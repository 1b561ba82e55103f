// The transport of `mode=batch`, which sends many events in one request, and one request at a time.

#include <algorithm>
#include <chrono>

#include "core/internal/shortest_try.hpp"
#include "http/http_sender.hpp"
#include "waybill/codec.hpp"
#include "waybill/in_order.hpp"

namespace waybill::transports {
namespace {

using Blames = Verdict::Blames;
using SteadyClock = std::chrono::steady_clock;
using std::chrono::milliseconds;

constexpr long kUnsupportedMedia = 415;
/// After so many failures in a row that may be the destination's, it is asked no further. That is more than it takes to
/// halve 10,000 events down to one.
constexpr int kEnoughFailures = 16;

class HttpTransport final : public ITransport {
 public:
  explicit HttpTransport(HttpOptions options) : options_(std::move(options)), writer_(options_), client_(options_) {}

  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override;

 private:
  /// What is known of whether the receiver reads compressed requests.
  enum class Gzip { not_asked, read, refused, unclear };

  /// One call of deliver().
  struct Batch {
    std::span<const Event> events;
    Duration budget;
    SteadyClock::time_point deadline{SteadyClock::now() + budget};
    std::vector<Outcome> outcomes{};
    int failures{0};  ///< in a row that may be the destination's; see kEnoughFailures
    Gzip gzip{Gzip::not_asked};
    bool has_worked{false};     ///< The receiver has dealt with a request.
    std::string gzip_answer{};  ///< to the last compressed request that failed
  };

  void deliver_batches(Batch& batch);
  void deliver_part(Batch& batch, std::span<const std::size_t> part, const std::vector<std::string>& objects,
                    StoppedAggregates& stopped);
  /// Sends the objects in one request, and again without compression where only that shows whose fault a failure is.
  /// Returns nullopt, with the outcome in `instead`, if there is no answer to judge the events by.
  [[nodiscard]] std::optional<Ended> send_part(Batch& batch, std::size_t first,
                                               std::span<const std::string_view> objects, Outcome& instead);
  [[nodiscard]] std::optional<Ended> exchange(Batch& batch, std::size_t first,
                                              std::span<const std::string_view> objects, HttpCompression compression,
                                              Outcome& instead);
  [[nodiscard]] Gzip ask_about_gzip(Batch& batch, std::size_t first);
  [[nodiscard]] Verdict verdict_of(Batch& batch, const Ended& ended, bool is_alone) const;
  [[nodiscard]] bool is_taken(const Ended& ended) const;
  /// How long a request may take that begins now; nullopt: none may begin, and why is in `instead`.
  [[nodiscard]] std::optional<milliseconds> time_for_one(const Batch& batch, Outcome& instead) const;

  HttpOptions options_;
  RequestWriter writer_;
  HttpClient client_;
};

Timestamp wall_clock() { return SystemClock().now(); }

bool may_blame_an_event(const Verdict& verdict) {
  return verdict.blames == Blames::event || verdict.blames == Blames::either || verdict.blames == Blames::gone;
}

std::vector<Outcome> HttpTransport::deliver(std::span<const Event> events, Duration budget) {
  client_.abandon();  // what a call left behind that ended by an exception
  Batch batch{.events = events, .budget = budget};
  batch.outcomes.resize(events.size());
  deliver_batches(batch);
  // Where the receiver has dealt with the other halves, a doubtful failure is the event's own.
  for (Outcome& outcome : batch.outcomes)
    if (batch.has_worked && outcome.in_doubt && !outcome.never_counts) outcome.kind = Outcome::Kind::retry;
  hold_back_followers(events, batch.outcomes);
  return std::move(batch.outcomes);
}

std::optional<milliseconds> HttpTransport::time_for_one(const Batch& batch, Outcome& instead) const {
  const auto left = std::chrono::floor<milliseconds>(batch.deadline - SteadyClock::now());
  const auto full = std::chrono::ceil<milliseconds>(options_.timeout);
  const bool open = batch.failures < kEnoughFailures;
  if (open && left >= shortest_try(full, batch.budget)) return std::min(left, full);
  instead = Outcome::not_attempted(open ? "the batch's time is up" : "the destination takes nothing now");
  return std::nullopt;
}

// By count and bytes, one after the other: events of one aggregate may stand in several.
void HttpTransport::deliver_batches(Batch& batch) {
  std::vector<std::string> objects(batch.events.size());
  StoppedAggregates stopped;
  std::vector<std::size_t> part;
  std::size_t bytes = 0;
  const auto send = [&] {
    deliver_part(batch, part, objects, stopped);
    part.clear();
    bytes = 0;
  };
  for (std::size_t at = 0; at < batch.events.size(); ++at) {
    try {
      objects[at] = to_cloudevent(batch.events[at]);
    } catch (const InvalidEvent& error) {
      send();  // what stands before it must not wait for it
      batch.outcomes[at] = Outcome::rejected(error.what());
      stopped.stop(batch.events[at]);
      continue;
    }
    // Each with a comma or the bracket in front of it, and the last bracket.
    const bool full = part.size() == options_.batch_events || bytes + objects[at].size() + 2 > options_.batch_bytes;
    if (full && !part.empty()) send();
    part.push_back(at);
    bytes += objects[at].size() + 1;
  }
  send();
}

// A part that was answered badly is halved until the bad events are alone. Silence would cost a time-out each time.
void HttpTransport::deliver_part(Batch& batch, std::span<const std::size_t> part,
                                 const std::vector<std::string>& objects, StoppedAggregates& stopped) {
  std::vector<std::size_t> tried;
  std::vector<std::string_view> texts;
  for (const std::size_t at : part) {
    if (stopped.contains(batch.events[at])) continue;
    tried.push_back(at);
    texts.emplace_back(objects[at]);
  }
  if (tried.empty() || is_delivery_paused()) return;
  Verdict verdict;
  if (const std::optional<Ended> ended = send_part(batch, tried.front(), texts, verdict.outcome)) {
    verdict = verdict_of(batch, *ended, tried.size() == 1);
    if (may_blame_an_event(verdict) && ended->kind == Ended::Kind::answered && tried.size() > 1) {
      const std::size_t half = tried.size() / 2;
      deliver_part(batch, std::span(tried).first(half), objects, stopped);
      deliver_part(batch, std::span(tried).subspan(half), objects, stopped);
      return;
    }
  }
  for (const std::size_t at : tried)
    batch.outcomes[at] = deliver_in_turn(stopped, batch.events[at], [&](const Event&) { return verdict.outcome; });
}

// No event is blamed for an answer that may be about the encoding.
std::optional<Ended> HttpTransport::send_part(Batch& batch, std::size_t first,
                                              std::span<const std::string_view> objects, Outcome& instead) {
  if (batch.gzip != Gzip::refused) {
    std::optional<Ended> ended = exchange(batch, first, objects, options_.compression, instead);
    if (!ended || options_.compression == HttpCompression::none || !may_refuse_encoding(*ended)) return ended;
    const Verdict verdict = judge(*ended, options_, wall_clock());
    if (verdict.blames == Blames::nobody) return ended;
    batch.gzip_answer = verdict.outcome.reason;
    if (batch.gzip == Gzip::not_asked) batch.gzip = ask_about_gzip(batch, first);
    if (batch.gzip != Gzip::refused) {
      if (objects.size() > 1 || !may_blame_an_event(verdict)) return ended;
      ended = exchange(batch, first, objects, HttpCompression::none, instead);
      if (batch.gzip == Gzip::unclear && ended && is_taken(*ended)) batch.gzip = Gzip::refused;
      return ended;
    }
  }
  instead = Outcome::unavailable(
      "the receiver refuses gzip; let it decompress requests, or leave out compression=gzip: " + batch.gzip_answer);
  return std::nullopt;
}

std::optional<Ended> HttpTransport::exchange(Batch& batch, std::size_t first, std::span<const std::string_view> objects,
                                             HttpCompression compression, Outcome& instead) {
  const auto time = time_for_one(batch, instead);
  if (!time) return std::nullopt;
  client_.start(first, writer_.write_batch(batch.events[first], objects, compression, wall_clock()), *time);
  std::optional<Ended> ended = client_.next();
  // Otherwise a batch that is refused after a long upload would never have the time to be halved.
  if (ended) batch.deadline += ended->upload_time;
  return ended;
}

// An empty batch has no bad event, so a receiver that reads gzip answers it alike in both forms.
HttpTransport::Gzip HttpTransport::ask_about_gzip(Batch& batch, std::size_t first) {
  Outcome unused;
  const std::optional<Ended> compressed = exchange(batch, first, {}, HttpCompression::gzip, unused);
  if (compressed && is_taken(*compressed)) return Gzip::read;
  if (!compressed || !may_refuse_encoding(*compressed)) return Gzip::unclear;
  if (compressed->status == kUnsupportedMedia) return Gzip::refused;
  const std::optional<Ended> plain = exchange(batch, first, {}, HttpCompression::none, unused);
  const bool differs =
      plain && plain->status != compressed->status && (is_taken(*plain) || may_refuse_encoding(*plain));
  return differs ? Gzip::refused : Gzip::unclear;
}

Verdict HttpTransport::verdict_of(Batch& batch, const Ended& ended, bool is_alone) const {
  Verdict verdict = judge(ended, options_, wall_clock());
  name_endpoint(verdict, ended, {}, is_alone);
  switch (verdict.blames) {
    case Blames::nobody:
    case Blames::event:
      batch.has_worked = true;
      if (batch.failures < kEnoughFailures) batch.failures = 0;
      break;
    case Blames::either:
    case Blames::gone:
      ++batch.failures;
      break;
    case Blames::endpoint:
    case Blames::host:
      batch.failures = kEnoughFailures;
      break;
  }
  return verdict;
}

bool HttpTransport::is_taken(const Ended& ended) const {
  return judge(ended, options_, wall_clock()).blames == Blames::nobody;
}

}  // namespace
}  // namespace waybill::transports

namespace waybill {

std::unique_ptr<ITransport> make_http_transport(HttpOptions options) {
  if (options.mode != HttpMode::batch) return std::make_unique<transports::HttpSender>(std::move(options));
  return std::make_unique<transports::HttpTransport>(std::move(options));
}

}  // namespace waybill
