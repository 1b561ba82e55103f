// The tokens of the events that a relay has claimed and not yet settled, whose leases the heartbeat extends.

#include "waybill/relay.hpp"

namespace waybill {

void InFlight::add(std::span<const Event> events) {
  const std::lock_guard lock(mutex_);
  for (const Event& event : events) tokens_.insert_or_assign(event.id, token_of(event));
}

void InFlight::remove(std::span<const Settlement> settlements) {
  const std::lock_guard lock(mutex_);
  for (const Settlement& settlement : settlements) {
    const auto found = tokens_.find(settlement.token.id);
    if (found != tokens_.end() && found->second == settlement.token) tokens_.erase(found);
  }
}

std::vector<Token> InFlight::tokens() const {
  const std::lock_guard lock(mutex_);
  std::vector<Token> copy;
  copy.reserve(tokens_.size());
  for (const auto& [id, token] : tokens_) copy.push_back(token);
  return copy;
}

std::size_t InFlight::size() const {
  const std::lock_guard lock(mutex_);
  return tokens_.size();
}

}  // namespace waybill
