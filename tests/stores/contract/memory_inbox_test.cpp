// MemoryInbox, the inbox of a consumer's unit tests.

#include "waybill/backends/memory_inbox.hpp"

#include <atomic>
#include <future>
#include <latch>
#include <vector>

#include "support/catch.hpp"
#include "support/inbox_work.hpp"
#include "waybill/error.hpp"

namespace waybill::test::memory_inbox {

TEST_CASE("the in-memory inbox lets each consumer handle an event once", "[inbox][once]") {
  MemoryInbox inbox;
  int calls = 0;
  const auto work = [&] { ++calls; };
  CHECK(inbox.consume_once("billing", "E1", work));
  CHECK_FALSE(inbox.consume_once("billing", "E1", work));
  CHECK(inbox.consume_once("billing", "E2", work));
  CHECK(inbox.consume_once("search", "E1", work));
  CHECK_THROWS_AS(inbox.consume_once("search", std::string(65, 'x'), work), InvalidEvent);
  CHECK(calls == 3);
}

TEST_CASE("the in-memory inbox keeps the events of different stores apart", "[inbox][once]") {
  MemoryInbox inbox;
  check_inbox_origins(inbox);
}

TEST_CASE("the in-memory inbox does not record an event whose work throws", "[inbox][once]") {
  MemoryInbox inbox;
  CHECK_THROWS_WITH(inbox.consume_once("billing", "E1", [] { throw std::runtime_error("locked"); }), "locked");
  CHECK(inbox.consume_once("billing", "E1", [] {}));
}

TEST_CASE("work may use the in-memory inbox again, also from another thread", "[inbox][once]") {
  MemoryInbox inbox;
  inbox.consume_once("billing", "E1", [&] {
    CHECK_FALSE(inbox.consume_once("billing", "E1", [] {}));
    CHECK(inbox.consume_once("billing", "E2", [] {}));
    CHECK(std::async(std::launch::async, [&] { return inbox.consume_once("billing", "E3", [] {}); }).get());
  });
}

TEST_CASE("threads with one number take turns in the in-memory inbox until one succeeds", "[inbox][once]") {
  constexpr int kThreads = 8;
  MemoryInbox inbox;
  std::atomic<int> calls{0};
  std::latch started(kThreads);
  const auto consume = [&] {
    started.count_down();
    inbox.consume_once("billing", "E1", [&] {
      started.wait();
      if (++calls < 3) throw std::runtime_error("locked");
    });
  };
  std::vector<std::future<void>> threads(kThreads);
  for (auto& thread : threads) thread = std::async(std::launch::async, consume);
  for (const auto& thread : threads) thread.wait();
  CHECK(calls == 3);
}

TEST_CASE("of two threads that wait for each other in the in-memory inbox, one is refused", "[inbox][once]") {
  MemoryInbox inbox;
  std::latch both_hold(2);
  const auto is_refused = [&](const char* outer, const char* inner) {
    try {
      inbox.consume_once("billing", outer, [&] {
        both_hold.arrive_and_wait();
        inbox.consume_once("billing", inner, [] {});
      });
      return false;
    } catch (const StorageError& error) {
      return error.code() == ErrorCode::busy;
    }
  };
  auto other = std::async(std::launch::async, is_refused, "E1", "E2");
  const bool is_this_refused = is_refused("E2", "E1");
  CHECK(other.get() != is_this_refused);
}

}  // namespace waybill::test::memory_inbox
