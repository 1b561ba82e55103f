#include "server/seats.hpp"

#include <algorithm>
#include <array>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <utility>

namespace waybill::server {
namespace {

using std::chrono::milliseconds;

constexpr milliseconds kGrace{250};
/// An idle connection that is closed may cross a request on its way; one that is ended by an answer can't.
constexpr milliseconds kIdleGrace = kLongQueue + kGrace;
constexpr milliseconds kShortestStay{10};  // for one that used up its grace in the queue
constexpr milliseconds kPaidByByte{50};    // 20 bytes a second are progress
constexpr std::chrono::seconds kMostPaidAhead{10};
constexpr int kSeniority = 8;  // how many times its age a transfer may be ahead

std::optional<Phase> crowded_phase(const std::list<Seat>& seats) {
  std::array<std::size_t, static_cast<std::size_t>(Phase::closing) + 1> counts{};
  for (const Seat& seat : seats) ++counts[static_cast<std::size_t>(seat.phase)];
  const auto count = [&](Phase phase) { return counts[static_cast<std::size_t>(phase)]; };
  // Those who have shown no right to be here go first, as long as they are more than the usual newcomers.
  for (const Phase phase : {Phase::unwanted, Phase::head})
    if (count(phase) > seats.size() / 4) return phase;
  const Phase largest = std::max({Phase::unwanted, Phase::head, Phase::idle, Phase::reader, Phase::body},
                                 [&](Phase a, Phase b) { return count(a) < count(b); });
  if (count(largest) <= seats.size() / 8) return std::nullopt;
  return largest;
}

}  // namespace

Seat::Seat(int descriptor, std::string client, Moment connected, Moment now)
    : socket(descriptor),
      address(std::move(client)),
      entered(now),
      spared_until(std::max(connected + kGrace, now + kShortestStay)),
      paid_until(now) {}

// A request has one grace for all its phases: with one for each, a long queue of slow clients would hardly move.
void Seat::enter(Phase next, Moment now) {
  if (phase == next || phase == Phase::closing) return;
  phase = next;
  entered = paid_until = now;
  if (next == Phase::idle)
    spared_until = now + kIdleGrace;
  else if (next == Phase::head)
    spared_until = now + kGrace;
  else
    spared_until = std::max(spared_until, now + kShortestStay);
}

// Bounded by its age: a burst at the start buys nothing, and a long transfer outlives new ones.
void Seat::advance(std::size_t bytes, Moment now) {
  const Moment most = now + std::min<Moment::duration>(kSeniority * (now - entered), kMostPaidAhead);
  paid_until = std::min(paid_until + kPaidByByte * static_cast<milliseconds::rep>(bytes), most);
}

Seat* first_to_go(std::list<Seat>& seats, Moment now) {
  struct Crowd {
    std::size_t size{0};
    Seat* last{nullptr};
  };
  const std::optional<Phase> phase = crowded_phase(seats);
  std::unordered_map<std::string_view, Crowd> by_address;
  Crowd largest;
  for (Seat& seat : seats) {
    if (seat.phase != phase) continue;
    Crowd& crowd = by_address[seat.address];
    ++crowd.size;
    if (crowd.last == nullptr || seat.paid_until < crowd.last->paid_until) crowd.last = &seat;
    if (largest.last == nullptr || crowd.size > largest.size ||
        (crowd.size == largest.size && crowd.last->paid_until < largest.last->paid_until))
      largest = crowd;
  }
  return largest.last != nullptr && largest.last->spared_until <= now ? largest.last : nullptr;
}

}  // namespace waybill::server
