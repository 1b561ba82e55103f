// Each part of a token fences each call that takes one, alone and at each place of a batch.

#include <array>

#include "contract/contract_fixture.hpp"

namespace waybill::test {
namespace {

constexpr std::array kSettling{Command::succeed, Command::fail, Command::reject, Command::release, Command::expire};

/// Tokens that differ from this one in one part.
std::vector<Token> near_misses(const Token& token) {
  return {{token.id + 1'000'000, token.version, token.owner},
          {token.id, token.version - 1, token.owner},
          {token.id, token.version + 1, token.owner},
          {token.id, token.version, "relay-b"},
          {token.id, token.version, ""}};
}

class Fencing : public Contract {
 protected:
  using Statuses = std::vector<SettleStatus>;

  /// Of one owner and one version. Their leases have run out, so that only the token keeps `expire` off.
  std::vector<Token> hold(int count) {
    append_many("E", appended_ + 1, appended_ + count);
    appended_ += count;
    std::vector<Token> tokens;
    for (const Event& event : claim()) tokens.push_back(token_of(event));
    REQUIRE(tokens.size() == static_cast<std::size_t>(count));
    clock().advance(1min);
    return tokens;
  }

  Statuses send(Command command, const std::vector<Token>& tokens, bool by_exchange = false) {
    std::vector<Settlement> settlements;
    for (const Token& token : tokens) settlements.push_back({token, command, now() + 24h, "why", true});
    return by_exchange ? store->exchange(settlements, claim_request()).settled : store->settle(settlements);
  }

  void check_all_fenced(const std::vector<Token>& tokens) {
    const Statuses fenced(tokens.size(), SettleStatus::fenced);
    for (const Command command : kSettling) {
      CAPTURE(to_string(command), tokens.size());
      CHECK(send(command, tokens) == fenced);
      CHECK(send(command, tokens, true) == fenced);
    }
    CHECK(store->extend(tokens, 1h) == fenced);
  }

 private:
  int appended_{0};
};

TEST_CASE_METHOD(Fencing, "outcomes with a wrong claim token are fenced and change nothing", "[fencing]") {
  const std::vector<Token> held = hold(2);
  const std::vector<Event> before = store->query({}, {});
  const std::vector<Token> first = near_misses(held[0]);
  const std::vector<Token> second = near_misses(held[1]);
  for (std::size_t miss = 0; miss < first.size(); ++miss) {
    CAPTURE(miss);
    check_all_fenced({first[miss]});
    check_all_fenced({first[miss], second[miss]});
    REQUIRE(store->query({}, {}) == before);
  }
  CHECK(store->attempts(held[0].id).empty());
}

// A store that writes a batch together must not judge all by the token of one.
TEST_CASE_METHOD(Fencing, "a wrong claim token in a batch is fenced, and the valid one is still applied", "[fencing]") {
  std::vector<Token> held = hold(31);
  const Event victim = get("E1");
  const std::vector<Token> misses = near_misses(token_of(victim));
  for (const Token& wrong : {misses[0], misses[1], misses[3]})
    for (const std::size_t place : {0U, 1U}) {
      CAPTURE(wrong.id, wrong.version, wrong.owner, place);
      Statuses expected(2, SettleStatus::applied);
      expected[place] = SettleStatus::fenced;
      for (const Command command : kSettling) {
        CAPTURE(to_string(command));
        std::vector<Token> batch(2, held.back());
        held.pop_back();
        batch[place] = wrong;
        if (command == Command::succeed) CHECK(store->extend(batch, 1h) == expected);
        CHECK(send(command, batch, place == 0) == expected);
      }
      REQUIRE(get("E1") == victim);
    }
}

TEST_CASE_METHOD(Fencing, "a token from a relay's earlier claim is fenced after that relay has claimed the event again",
                 "[fencing]") {
  const std::vector<Token> held = hold(6);
  REQUIRE(settle({held[0], Command::release, std::nullopt, {}}) == SettleStatus::applied);
  const Event again = claim_one("E1");
  clock().advance(1min);
  for (std::size_t at = 0; at < kSettling.size(); ++at)
    CHECK(send(kSettling[at], {held[at + 1], held[0]}) == Statuses{SettleStatus::applied, SettleStatus::fenced});
  CHECK(get("E1") == again);
}

TEST_CASE_METHOD(Fencing, "an outcome or heartbeat for an event that is not in progress is fenced", "[fencing]") {
  std::vector<Token> held = hold(2);
  // By hand, owner and lease stay in the row. Where there is no such hand they go, and the token is that of nobody.
  for (const Status status : {Status::pending, Status::failed, Status::succeeded, Status::cancelled}) {
    CAPTURE(to_string(status));
    if (!database->set_status_by_hand(status)) {
      (void)send(Command::release, held);
      for (Token& token : held) token.owner.clear();
    }
    const std::vector<Event> before = store->query({}, {});
    for (const Command command : kSettling) {
      CAPTURE(to_string(command));
      CHECK(send(command, {held[0]}) == Statuses{SettleStatus::fenced});
      CHECK(send(command, held) == Statuses(2, SettleStatus::fenced));
    }
    CHECK(store->extend(held, 1h) == Statuses(2, SettleStatus::fenced));
    REQUIRE(store->query({}, {}) == before);
  }
}

}  // namespace
}  // namespace waybill::test
