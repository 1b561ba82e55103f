#include "waybill/detail/silence_timer.hpp"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>

#include "engine/relay/stop_request.hpp"

namespace waybill {
namespace {

constexpr int kLooksPerLimit = 8;
std::atomic<Duration> last_progress_of_process{Duration::max()};

}  // namespace

Duration since_last_progress() {
  const Duration at = last_progress_of_process;
  const Duration now = steady_time();
  return at <= now ? now - at : Duration::max();
}

namespace detail {

SendQueue& SendQueue::add(int socket) noexcept {
  // The kernel's tcp_info, which is longer than glibc's. Older kernels leave these fields at 0.
  struct {
    std::array<char, 68> before;
    std::uint32_t rtt;  // in microseconds
    std::uint32_t rttvar;
    std::array<char, 44> after_rtt;
    std::uint64_t bytes_acked;  // since Linux 4.1
    std::array<char, 64> after_bytes;
    std::uint32_t delivered;  // since Linux 4.18
  } info{};
  socklen_t size = sizeof info;
  int unacknowledged = 0;
  if (::getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &size) == 0) ::ioctl(socket, SIOCOUTQ, &unacknowledged);
  // After a lost packet, the bytes stand still for seconds. The count of packets includes those that arrive behind it.
  taken += info.bytes_acked + info.delivered;
  waiting += static_cast<std::uint64_t>(unacknowledged);
  // TCP repeats a packet after this time, and once more after twice as long.
  const Duration first_repeat = std::chrono::microseconds{info.rtt + 4 * std::int64_t{info.rttvar}};
  if (unacknowledged > 0) recovery_time = std::max(recovery_time, 3 * first_repeat);
  return *this;
}

SilenceTimer::SilenceTimer(Duration limit, std::uint64_t taken)
    : limit_(limit), last_queue_{taken}, next_look_at_(begun_at_ + limit / kLooksPerLimit) {
  if (DeliveryScope::current != nullptr) relay_sees_progress_ = DeliveryScope::current->has_progress;
}

bool SilenceTimer::look(SendQueue queue) {
  const Duration now = steady_time();
  // Bytes that no look has found waiting were not held up, so the time went on something else.
  const bool has_progress = queue.taken > last_queue_.taken && queue.waiting + last_queue_.waiting > 0;
  last_queue_ = queue;
  if (has_progress) last_progress_of_process = own_progress_at_ = restarted_at_ = now;
  if (has_progress && relay_sees_progress_) *relay_sees_progress_ = true;
  next_look_at_ = now + limit_ / kLooksPerLimit;
  if (now < deadline()) next_look_at_ = std::min(next_look_at_, deadline());
  return has_progress;
}

void SilenceTimer::wait_behind(const SilenceTimer& other) noexcept {
  if (last_queue_.waiting > 0 && other.begun_at_ < own_progress_at_ + limit_) restarted_at_ = other.own_progress_at_;
}

}  // namespace detail
}  // namespace waybill
