// What the tests of runners, services and sources rely on.

#include "support/virtual_time.hpp"

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <atomic>
#include <condition_variable>
#include <future>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "support/catch.hpp"
#include "waybill/time.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

std::string order_of_eight_threads(std::uint64_t seed) {
  const VirtualTime time({.seed = seed});
  std::mutex mutex;
  std::string order;
  std::vector<std::thread> threads;
  for (char name = 'a'; name < 'i'; ++name)
    threads.emplace_back([&, name] {
      const std::lock_guard lock(mutex);
      order += name;
    });
  for (std::thread& thread : threads) thread.join();
  return order;
}

}  // namespace

TEST_CASE("in virtual time a sleep advances the system and steady clocks by exactly its length") {
  const VirtualTime time;
  const Timestamp wall = SystemClock{}.now();
  const Duration steady = steady_time();
  std::this_thread::sleep_for(72h);
  CHECK(SystemClock{}.now() - wall == 72h);
  CHECK(steady_time() - steady == 72h);
}

TEST_CASE("in virtual time a condition variable is woken by its signal, or else at its time-out") {
  const VirtualTime time;
  std::mutex mutex;
  std::condition_variable changed;
  bool is_set = false;
  std::thread other([&] {
    std::this_thread::sleep_for(3h);
    const std::lock_guard lock(mutex);
    is_set = true;
    changed.notify_one();
  });
  std::unique_lock lock(mutex);
  CHECK_FALSE(changed.wait_for(lock, 1h, [&] { return is_set; }));
  CHECK(VirtualTime::elapsed() == 1h);
  CHECK(changed.wait_for(lock, 9h, [&] { return is_set; }));
  CHECK(VirtualTime::elapsed() == 3h);
  other.join();
}

TEST_CASE("virtual time goes on while threads wait for a mutex, a future or a descriptor") {
  const VirtualTime time;
  std::mutex mutex;
  pollfd descriptor{::eventfd(0, EFD_CLOEXEC), POLLIN, 0};
  std::future<void> other = std::async(std::launch::async, [&] {
    std::unique_lock lock(mutex);
    std::this_thread::sleep_for(1h);
    lock.unlock();
    std::this_thread::sleep_for(1h);
    ::eventfd_write(descriptor.fd, 1);
    std::this_thread::sleep_for(1h);
  });
  CHECK(other.wait_for(1min) == std::future_status::timeout);
  mutex.lock();
  mutex.unlock();
  CHECK(VirtualTime::elapsed() == 1h);
  CHECK(::poll(&descriptor, 1, 1'000) == 0);
  CHECK(::poll(&descriptor, 1, -1) == 1);
  CHECK(VirtualTime::elapsed() == 2h);
  other.get();
  CHECK(VirtualTime::elapsed() == 3h);
  ::close(descriptor.fd);
}

TEST_CASE("a thread that never waits does not stop virtual time") {
  const VirtualTime time;
  std::atomic<bool> ends{false};
  std::thread busy([&] {
    while (!ends) (void)steady_time();
  });
  std::this_thread::sleep_for(10ms);
  ends = true;
  busy.join();
  CHECK(VirtualTime::elapsed() <= 11ms);
}

TEST_CASE("in virtual time a sleeping thread of a frozen group wakes only when the freeze ends") {
  const VirtualTime time;
  VirtualTime::Group group;
  VirtualTime::join_group(&group);
  std::thread sleeper([] { std::this_thread::sleep_for(1s); });
  VirtualTime::join_group(nullptr);
  std::this_thread::sleep_for(1ms);
  group.frozen_until = 1h;
  sleeper.join();
  CHECK(VirtualTime::elapsed() == 1h);
}

TEST_CASE("the seed of virtual time fixes the order of threads") {
  CHECK(order_of_eight_threads(1) == order_of_eight_threads(1));
  CHECK(order_of_eight_threads(1) != order_of_eight_threads(2));
}

}  // namespace waybill::test
