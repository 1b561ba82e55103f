#include "write_once/shared.hpp"

#include <algorithm>

#include "waybill/owner.hpp"

namespace waybill {

WriteOnce::Shared::Shared(WriteOnceOptions given)
    : options(std::move(given)),
      lease(options.group, options.owner.empty() ? unique_owner() : options.owner, options.lease) {}

// A renewal leaves three quarters of the lease at least, and heartbeats come after a third.
bool WriteOnce::Shared::is_valid(Timestamp now) const {
  return renewed_at_ && std::chrono::abs(now - *renewed_at_) < options.lease * 2 / 5;
}

bool WriteOnce::Shared::is_busy(Timestamp now) const {
  return taken_before_ && std::chrono::abs(now - *taken_before_) < options.lease / 4;
}

std::optional<std::string> WriteOnce::Shared::keep_lease(IEventRepository& store, Timestamp now) {
  if (is_valid(now)) {
    const bool is_due = std::chrono::abs(now - *renewed_at_) >= std::min(kLeaseLook, options.lease / 8);
    if (!must_load_ && !(is_due && (is_busy(now) || !lease.held().all()))) return std::nullopt;
  }
  // The records are read after the note, because only a relay that changes the note can add one.
  std::string note = store.note(lease.note_name()).value_or("");
  const auto is_alone = [&] {
    return !lease.has_others_in(note, now) && underway.flights.empty() && underway.unwritten.size() == 0 &&
           write_once::record_names(store).empty();
  };
  try {
    if (is_valid(now) || is_busy(now) || !is_alone()) {
      follows_own_claims_ = follows_own_claims_ && !lease.has_others_in(note, now);
      renew(store, now);
      return std::nullopt;
    }
  } catch (const StorageError& error) {
    // Only a usual claim can make room on a full disk.
    if (error.code() != ErrorCode::full || !is_alone()) throw;
  }
  renewed_at_.reset();
  follows_own_claims_ = true;
  queue.forget();
  return note;
}

void WriteOnce::Shared::renew(IEventRepository& store, Timestamp now) {
  Partitions busy{0};
  for (const auto& [id, flight] : underway.flights)
    if (!flight.lost) busy.bits |= std::uint64_t{1} << (flight.keys.partition_hash % Partitions::kCount);
  renewed_at_.reset();
  has_whole_share = lease.renew(store, busy);
  renewed_at_ = now;
  lose_all_but({lease.kept().bits & ~lease.gained().bits});
  if (lease.gained().bits != 0) {
    must_load_ = true;
    last_position_.reset();
    queue.forget();
    if (!follows_own_claims_) ++takeovers;
  }
  follows_own_claims_ = false;
  if (must_load_) underway.unwritten.load(store);
  must_load_ = false;
}

void WriteOnce::Shared::resign(IEventRepository& store) {
  renewed_at_.reset();
  lose_all_but(Partitions{0});
  lease.resign(store);
}

void WriteOnce::Shared::check_lease(IEventRepository& store, Timestamp now) {
  if (!is_valid(now)) lose_all_but(lease.own_in(store.note(lease.note_name()).value_or("")));
}

void WriteOnce::Shared::lose_all_but(Partitions partitions) {
  for (auto& [id, flight] : underway.flights)
    if (!partitions.has_hash(flight.keys.partition_hash)) flight.lost = true;
}

ClaimRestriction WriteOnce::Shared::fenced(ClaimRestriction::Scope scope, Partitions partitions) const {
  // The lease's name and owner never change, so this needs no lock.
  const auto holds = [this, partitions](std::string_view note) {
    return (lease.own_in(note).bits & partitions.bits) == partitions.bits;
  };
  return {.scope = scope, .note = lease.note_name(), .allows = holds};
}

void WriteOnce::Shared::note_taken(const ClaimRequest& request, const ClaimResult& result, Timestamp now) {
  if (result.events.empty()) return;
  if (last_position_) last_position_ = std::max(*last_position_, position_of(result.events.back()).time);
  if (request.probe) return;
  const bool is_full = result.events.size() > 1 && (result.events.size() == request.limit || result.more);
  taken_before_ = is_full ? now : last_taken_;
  last_taken_ = now;
}

Timestamp WriteOnce::Shared::position_time(IWriteOnceTable& table, Timestamp now) {
  const std::optional<Timestamp> stored =
      !last_position_ || now < *last_position_ ? table.last_position() : std::nullopt;
  const Timestamp reached = stored ? std::max(*stored, last_position_.value_or(*stored)) : now;
  return last_position_.emplace(now < reached ? reached + Duration{1} : now);
}

}  // namespace waybill
