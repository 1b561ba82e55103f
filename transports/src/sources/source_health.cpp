// Keeps the status of a source (a reader of a broker or of a database's log) for health checks: whether it keeps up
// with new messages, its latest error, and whether its thread hangs in a call.

#include "sources/source_health.hpp"

#include <algorithm>
#include <numeric>
#include <tuple>
#include <utility>

#include "core/internal/source_notes.hpp"

namespace waybill::input {
namespace {

/// An idle source hears from its broker once a second, so a shorter time since it last caught up means nothing.
constexpr Duration kMinReportedLag = std::chrono::seconds{2};
/// A message that was already waiting at a nearby broker arrives sooner than this.
constexpr Duration kNearbyBrokerRoundTrip = std::chrono::milliseconds{10};
constexpr const char* kNotConnected = "it has not connected yet";

}  // namespace

SourceHealth::SourceHealth(std::string name, std::size_t in_flight, Duration longest_call)
    : max_batch_messages_(in_flight),
      hang_threshold_(longest_call + kMinReportedLag),
      status_{.name = std::move(name), .trouble = kNotConnected, .has_connected = false} {}

void SourceHealth::note_call_started(const char* what) {
  const std::lock_guard lock(mutex_);
  awaited_peer_ = what;
  call_started_at_ = Clock::now();
}

void SourceHealth::note_received(std::span<const brokers::Message> messages) {
  std::size_t bytes = 0;
  for (const brokers::Message& message : messages) bytes += message.body.size();
  // A batch that has reached the limit on bytes counts as full, however few messages it has.
  note_batch(bytes >= brokers::kMostReceived ? max_batch_messages_ : messages.size());
}

void SourceHealth::note_batch(std::size_t size) {
  recent_batch_sizes_ = {size, recent_batch_sizes_[0], recent_batch_sizes_[1]};
  had_to_wait_for_batch_ = Clock::now() - call_started_at_ >= kNearbyBrokerRoundTrip;
}

// Returns whether no backlog is building up. With a known lag, no more may wait than the last batch had. A broker that
// does not tell the lag still sends `in_flight` messages ahead while it has that many. They may arrive in several
// batches, so the last few are added up. With an `in_flight` so small that single messages fill it, only having to wait
// for one shows that there are no more.
bool SourceHealth::is_keeping_up(std::optional<std::uint64_t> lag) const {
  if (lag) return *lag <= recent_batch_sizes_[0];
  const std::size_t recent = std::accumulate(recent_batch_sizes_.begin(), recent_batch_sizes_.end(), std::size_t{0});
  return recent_batch_sizes_[0] == 0 || recent < max_batch_messages_ ||
         (recent <= recent_batch_sizes_.size() && had_to_wait_for_batch_);
}

/// Updates the status after a batch or an error, and returns whether `trouble` has changed. It moves `caught_up_at_`,
/// from which status() tells how long the source has been behind. A log has a `measured` lag, and a broker at most a
/// count. A `trouble` for which stands_by() holds is no fault: another relay reads the log.
bool SourceHealth::update_status(const std::string& trouble, std::optional<std::uint64_t> lag,
                                 const std::optional<LogLag>& measured) {
  const std::lock_guard lock(mutex_);
  status_.lag = lag;
  if (trouble.empty() || stands_by(trouble)) status_.is_denied = false;
  // A source may have trouble with a part of its messages from the start, and read the others.
  if (trouble.empty() || stands_by(trouble) || recent_batch_sizes_[0] > 0) status_.has_connected = true;
  if (measured) std::tie(status_.lag_bytes, status_.held_bytes) = std::tie(measured->bytes, measured->held_bytes);
  const Clock::time_point now = Clock::now();
  if (stands_by(trouble) || (trouble.empty() && (measured ? !measured->is_behind : is_keeping_up(lag)))) {
    caught_up_at_ = now;
    has_caught_up_ = trouble.empty();
  } else if (trouble.empty() && measured && measured->age) {
    // After a quiet hour the last commit is an hour old, although nothing has waited that long.
    caught_up_at_ = has_caught_up_ ? std::max(caught_up_at_, now - *measured->age) : now - *measured->age;
  }
  return std::exchange(status_.trouble, trouble) != trouble;
}

void SourceHealth::set_denied(bool is_denied) {
  const std::lock_guard lock(mutex_);
  status_.is_denied = is_denied;
}

void SourceHealth::note_lag_without_rows(const LogLag& measured) {
  // Only the source's own thread writes the trouble, so it may read it without the mutex.
  update_status(status_.trouble == kNotConnected ? std::string{} : std::string{status_.trouble}, std::nullopt,
                measured);
}

void SourceHealth::update_counters(const SourceStatus& counts) {
  const std::lock_guard lock(mutex_);
  for (const auto counter : {&SourceStatus::taken, &SourceStatus::repeated, &SourceStatus::dead, &SourceStatus::lost,
                             &SourceStatus::uncounted_losses})
    status_.*counter = counts.*counter;
}

void SourceHealth::note_ended() { note_call_started(nullptr); }

SourceStatus SourceHealth::status() const {
  const std::lock_guard lock(mutex_);
  SourceStatus status = status_;
  if (awaited_peer_ == nullptr) return status;
  const Clock::time_point now = Clock::now();
  if (now - caught_up_at_ >= kMinReportedLag && !stands_by(status.trouble))
    status.behind_for = std::chrono::ceil<Duration>(now - caught_up_at_);
  // The text names the limit and not the time so far, because each new text is written to the store.
  if (now - call_started_at_ > hang_threshold_)
    status.trouble =
        std::string{"it has waited for "} + awaited_peer_ + " for more than " + format_duration(hang_threshold_);
  return status;
}

}  // namespace waybill::input
