// Waybill's side of the benchmarks: it creates stores, and appends, claims and acknowledges events through the library.

#include "loop.hpp"

#include <algorithm>
#include <stdexcept>

#include "interrupt.hpp"
#include "server.hpp"
#include "waybill/backends/builtin.hpp"
#include "waybill/backends/open.hpp"
#include "workspace.hpp"

namespace waybill::bench {
namespace {

BackendRegistry make_registry() {
  BackendRegistry registry("store");
  register_builtin_backends(registry);
  return registry;
}

}  // namespace

ClaimRequest unordered_claim_request(std::size_t limit) {
  ClaimRequest request;
  request.owner = "bench";
  request.limit = limit;
  return request;
}

ClaimRequest ordered_claim_request(std::size_t limit) {
  ClaimRequest request = unordered_claim_request(limit);
  request.ordering = Ordering::aggregate;
  return request;
}

std::vector<Settlement> delivered_settlements(std::span<const Event> events) {
  std::vector<Settlement> outcomes;
  outcomes.reserve(events.size());
  for (const Event& event : events) {
    Settlement outcome;
    outcome.token = token_of(event);
    outcomes.push_back(std::move(outcome));
  }
  return outcomes;
}

void deliver_event_count(OutboxLoop& loop, std::size_t events, std::size_t batch) {
  for (std::size_t done = 0; done < events;) {
    check_interrupt();
    const std::size_t claimed = loop.relay_batch(std::min(batch, events - done));
    if (claimed == 0) throw std::runtime_error("a claim came back empty although events are waiting");
    done += claimed;
  }
}

Url with_option(Url url, const std::string& name, const std::string& value) {
  std::erase_if(url.query, [&](const auto& option) { return option.first == name; });
  url.query.emplace_back(name, value);
  return url;
}

void WaybillLoop::append(std::span<const NewEvent> events) {
  for (const AppendResult& result : repository_->append(events))
    if (result.status != AppendStatus::inserted) throw std::runtime_error("the store refused a fresh event");
}

std::size_t WaybillLoop::relay_batch(std::size_t limit) {
  ClaimRequest request = unordered_claim_request(limit);
  request.ordering = ordering_;
  const ExchangeResult result = repository_->exchange(pending_settlements_, request);
  for (const SettleStatus status : result.settled)
    if (status != SettleStatus::applied) throw std::runtime_error("the store fenced a valid settlement");
  pending_settlements_ = delivered_settlements(result.claimed.events);
  return pending_settlements_.size();
}

void WaybillLoop::finish() {
  if (pending_settlements_.empty()) return;
  for (const SettleStatus status : repository_->settle(pending_settlements_))
    if (status != SettleStatus::applied) throw std::runtime_error("the store fenced a valid settlement");
  pending_settlements_.clear();
}

BenchStoreFactory::BenchStoreFactory(Url url) : url_(std::move(url)), server_(database_server_of(url_)) {}

std::string BenchStoreFactory::url_of(const std::filesystem::path& file) const {
  if (server_) return server_->url_of(file).to_string();
  Url url = url_;
  if (is_sqlite()) url.path = file.string();
  return url.to_string();
}

void BenchStoreFactory::create(const std::filesystem::path& file) const {
  if (server_) server_->create(file);
  if (is_sqlite() || server_) static_cast<void>(init_store(url_of(file)));
}

void BenchStoreFactory::remove(const std::filesystem::path& file) const noexcept {
  if (server_) return server_->drop(file);
  remove_database(file);
}

std::unique_ptr<IEventRepository> BenchStoreFactory::open(const std::filesystem::path& file) const {
  std::unique_ptr<IEventRepository> store = make_registry().open(url_of(file));
  return write_once_ ? write_once_->wrap(std::move(store)) : std::move(store);
}

BenchStoreFactory BenchStoreFactory::with_write_once(bool write_once, bool purge) const {
  BenchStoreFactory copy = *this;
  if (write_once) copy.write_once_.emplace(WriteOnceOptions{.group = "bench", .purge = purge});
  return copy;
}

}  // namespace waybill::bench
