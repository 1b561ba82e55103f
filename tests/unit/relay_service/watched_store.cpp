#include "relay_service/watched_store.hpp"

#include <atomic>

#include "core/internal/saved_routes.hpp"
#include "support/forwarding_services.hpp"
#include "support/subscribers.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test {
namespace {

class WatchedConnection final : public ForwardingServices {
 public:
  explicit WatchedConnection(WatchedStore& owner)
      : ForwardingServices(make_memory_repository(owner.database)), owner_(owner) {}

  std::vector<Event> query(const EventFilter& filter, const Page& page) override {
    return after("query").query(filter, page);
  }
  void scan(const EventFilter& filter, Page page, const SummaryVisitor& visit) override {
    after("scan").scan(filter, page, visit);
  }
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override {
    return after("settle").settle(settlements);
  }
  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override {
    return after("exchange").exchange(settlements, request);
  }
  Backlog backlog() override { return after("backlog").backlog(); }
  std::vector<Event> sample_backlog(std::size_t limit) override { return after("backlog").sample_backlog(limit); }
  std::vector<ChannelBacklog> backlog_by_channel() override { return after("backlog_by_channel").backlog_by_channel(); }
  std::size_t change(const EventFilter& filter, const EventChange& change, std::size_t limit) override {
    return after(change.kind == EventChange::Kind::requeue ? "requeue" : "change").change(filter, change, limit);
  }
  std::size_t remove(const PurgeRequest& request) override { return after("purge").remove(request); }
  RollupResult rollup(std::size_t limit) override { return after("rollup").rollup(limit); }

  std::optional<std::string> note(std::string_view name) override {
    std::optional<std::string> text = after("read", name).note(name);
    owner_.calls.reach("has read " + std::string{name});
    return text;
  }
  void set_note(std::string_view name, std::string_view value) override { after("write", name).set_note(name, value); }
  bool replace_note(std::string_view name, std::string_view expected, std::string_view value) override {
    return after("write", name).replace_note(name, expected, value);
  }

  [[nodiscard]] StoreTraits store_traits() const override { return owner_.traits; }
  std::size_t count_due(Removal removal, Timestamp before, std::size_t most) override {
    return played().count_due(removal, before, most);
  }
  std::vector<Finding> writer_findings() override { return played().writer_findings(); }
  [[nodiscard]] bool is_on_server() const noexcept override { return played().is_on_server(); }
  void doze(Duration timeout) override { played().doze(timeout); }
  bool has_news() override { return played().has_news(); }

 private:
  [[nodiscard]] detail::StoreServices& played() const {
    return owner_.care != nullptr ? *owner_.care : inner_services_;
  }
  IEventRepository& after(const std::string& call, std::string_view note_name = {}) {
    owner_.calls.reach(call);
    if (!note_name.empty()) owner_.calls.reach(call + " " + std::string{note_name});
    return *inner_;
  }

  WatchedStore& owner_;
};

}  // namespace

int StoreCalls::count(const std::string& call) const {
  const std::lock_guard lock(mutex_);
  return counts_.contains(call) ? counts_.at(call) : 0;
}

void StoreCalls::reset_counts() {
  const std::lock_guard lock(mutex_);
  counts_.clear();
}

void StoreCalls::on(const std::string& call, std::function<void()> action) {
  const std::lock_guard lock(mutex_);
  actions_[call] = std::move(action);
}

void StoreCalls::once(const std::string& call, std::function<void()> action) {
  on(call, [own = std::move(action), done = std::make_shared<std::atomic<bool>>(false)] {
    if (!done->exchange(true)) own();
  });
}

void StoreCalls::fail(const std::string& call, ErrorCode code) {
  on(call, [code] { throw StorageError(code, "the store has failed"); });
}

void StoreCalls::reach(const std::string& call) {
  std::unique_lock lock(mutex_);
  ++counts_[call];
  const std::function<void()> action = actions_[call];
  lock.unlock();
  if (action) action();
}

std::string refusal_of(const std::function<void()>& call) {
  try {
    call();
  } catch (const ConfigError& error) {
    return error.what();
  }
  return "accepted";
}

WatchedStore::WatchedStore()
    : database(make_memory_database({.clock = clock})),
      watched([this] {
        calls.reach("connect");
        return std::make_unique<WatchedConnection>(*this);
      }),
      store(std::make_unique<WatchedConnection>(*this)),
      plain(make_memory_repository(database)) {}

void WatchedStore::append(const NewEvent& event) {
  REQUIRE(plain->append({&event, 1}).at(0).status == AppendStatus::inserted);
}

void WatchedStore::append_numbered(const Numbers& numbers) {
  for (const std::string& number : numbers) append(make_event(number));
}

void WatchedStore::attempt(const NewEvent& event, Command command, const std::string& reason) {
  append(event);
  Settlement settlement = settlement_of(plain->claim(claim_request()).events.at(0), command);
  settlement.reason = reason;
  if (command == Command::fail) settlement.next_retry_time = clock->now() + 1h;
  REQUIRE(settle(*plain, settlement) == SettleStatus::applied);
}

void WatchedStore::subscribe(const std::string& name) { REQUIRE(Subscriptions{*plain}.add(subscription_named(name))); }

void WatchedStore::reject_deliveries(const std::string& name, const std::string& reason) {
  Subscribers subscribers;
  subscribers[name].answer = [&](const Event&) { return Outcome::rejected(reason); };
  (void)subscribers.drain(*subscribers.relay(*plain));
}

void WatchedStore::record_routes(const std::vector<std::string>& patterns) {
  std::vector<RouteState> routes;
  for (const std::string& pattern : patterns) routes.push_back({RoutePattern::parse(pattern), pattern + "=test:"});
  save_routes(*plain, routes, {.others = [] { return std::vector<std::uint64_t>{}; }});
}

void WatchedStore::list_relay(const std::string& owner, const std::string& pattern, const std::string& members) {
  relays_ += (relays_.empty() ? R"({"id":)" : R"(,{"id":)") + std::to_string(++relay_ids_) + R"(,"owner":")" + owner +
             R"(","renewed":")" + format_time(clock->now()) + R"(","routes":[{"workers":1,"pattern":")" + pattern +
             R"(","route":")" + pattern + "=test:" + R"("}])" + members + "}";
  plain->set_note("relays", "[" + relays_ + "]");
}

Status WatchedStore::status_of(const std::string& number) { return plain->find(number).value().publish_status; }

}  // namespace waybill::test
