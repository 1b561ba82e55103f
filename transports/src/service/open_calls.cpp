#include "service/open_calls.hpp"

#include <algorithm>

namespace waybill::transports {

std::optional<OpenCalls::Id> OpenCalls::open() {
  const std::lock_guard lock(mutex_);
  const auto running = std::count_if(calls_.begin(), calls_.end(), [](const auto& one) { return one.second.runs(); });
  if (!ended_.empty() || static_cast<std::size_t>(running) >= concurrency_) return std::nullopt;
  calls_[++last_id_] = {};
  return last_id_;
}

std::optional<CallAnswer> OpenCalls::answer_to(Id id) const {
  const std::lock_guard lock(mutex_);
  return calls_.at(id).answer;
}

void OpenCalls::close(Id id) {
  const std::lock_guard lock(mutex_);
  if (calls_.at(id).runs()) announce_change();
  calls_.erase(id);
}

void OpenCalls::abandon(Id id, std::vector<std::string> event_numbers) {
  const std::lock_guard lock(mutex_);
  if (Call& call = calls_.at(id); call.runs())
    call.events = std::move(event_numbers);
  else
    calls_.erase(id);
  announce_change();
}

bool OpenCalls::still_handles(const std::string& event_no) const {
  const std::lock_guard lock(mutex_);
  return std::any_of(calls_.begin(), calls_.end(), [&](const auto& one) {
    const auto& [answer, events] = one.second;
    return answer && answer->handled < events.size() && events[answer->handled] == event_no;
  });
}

std::string OpenCalls::outage() const {
  const std::lock_guard lock(mutex_);
  if (!ended_.empty()) return ended_;
  std::size_t hanging = 0;
  for (const auto& [id, call] : calls_) {
    if (!call.is_abandoned()) continue;
    if (!call.answer) return kServiceIsSilent;
    ++hanging;
  }
  if (hanging < concurrency_) return {};
  return "every running handler is past its time limit, and ignores the interruption; restart the service";
}

void OpenCalls::record(Id id, CallAnswer answer) {
  const std::lock_guard lock(mutex_);
  const auto found = calls_.find(id);
  if (found == calls_.end() || !found->second.runs()) return;
  if (answer.is_final && found->second.is_abandoned())
    calls_.erase(found);
  else
    found->second.answer = std::move(answer);
  announce_change();
}

bool OpenCalls::end(std::string why) {
  const std::lock_guard lock(mutex_);
  ended_ = std::move(why);
  return std::any_of(calls_.begin(), calls_.end(),
                     [](const auto& one) { return one.second.runs() && !one.second.is_abandoned(); });
}

std::uint64_t OpenCalls::version() const {
  const std::lock_guard lock(mutex_);
  return version_;
}

void OpenCalls::await_change(std::uint64_t seen, Duration longest) const {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, longest, [&] { return version_ != seen; });
}

void OpenCalls::announce_change() {
  ++version_;
  changed_.notify_all();
}

}  // namespace waybill::transports
