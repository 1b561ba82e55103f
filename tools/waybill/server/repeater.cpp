#include "server/repeater.hpp"

#include <algorithm>

namespace waybill::server {
namespace {

using std::chrono::steady_clock;

constexpr int kRestPerCall = 100;
constexpr std::chrono::seconds kShortCall{1};
constexpr std::chrono::seconds kLongestAfterShort{10};

steady_clock::duration rest_after(steady_clock::duration took) {
  const steady_clock::duration rest = kRestPerCall * took;
  return took < kShortCall ? std::min<steady_clock::duration>(rest, kLongestAfterShort) : rest;
}

}  // namespace

Repeater::Repeater(Duration pause, std::function<void()> call, Pace pace) {
  thread_ = std::thread{[this, pause, pace, call = std::move(call)] {
    steady_clock::duration rest{0};
    std::unique_lock lock{mutex_};
    while (!ended_changed_.wait_for(lock, rest, [this] { return ended_; })) {
      lock.unlock();
      const auto begun = steady_clock::now();
      call();
      rest = pause;
      if (pace == Pace::sparing) rest = std::max(rest, rest_after(steady_clock::now() - begun));
      lock.lock();
    }
  }};
}

Repeater::~Repeater() {
  {
    const std::lock_guard lock{mutex_};
    ended_ = true;
  }
  ended_changed_.notify_all();
  thread_.join();
}

}  // namespace waybill::server
