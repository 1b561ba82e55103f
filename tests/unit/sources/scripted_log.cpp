#include "sources/scripted_log.hpp"

#include <algorithm>
#include <thread>

#include "core/internal/source_notes.hpp"
#include "support/forwarding_services.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/origin.hpp"

namespace waybill::test {

class ScriptedLog::Reader final : public ILogReader {
 public:
  explicit Reader(ScriptedLog& script) : script_(script) { ++script_.open_readers; }
  ~Reader() override {
    const std::lock_guard lock(script_.mutex_);
    --script_.open_readers;
  }

  void introduce(const LogFeed& own) override {
    const std::lock_guard lock(script_.mutex_);
    script_.feed = own;
  }
  void start(const std::string& position) override {
    const auto lock = called("start");
    at_ = position.empty() ? script_.confirmed : std::stoul(position);
  }
  LogBatch read(Duration wait, std::size_t most_bytes) override {
    LogBatch batch = next_batch(most_bytes);
    if (batch.events.empty() && !batch.is_milestone) std::this_thread::sleep_for(wait);
    return batch;
  }
  void confirm(const std::string& position) override {
    const auto lock = called("confirm");
    script_.confirmed = std::stoul(position);
  }
  void note_delivered(const std::string& position) override {
    const auto lock = called("note_delivered");
    script_.known_as_delivered = std::stoul(position);
  }
  std::vector<std::optional<RowState>> look_up(std::span<const std::string> references) override {
    const auto lock = called("look_up");
    std::vector<std::optional<RowState>> found;
    for (const std::string& reference : references) {
      const auto state = script_.states.find(reference.substr(reference.rfind(' ') + 1));
      found.push_back(state == script_.states.end() ? std::nullopt : std::optional(state->second));
    }
    return found;
  }
  void erase(std::span<const std::string> references) override {
    const auto lock = called("erase");
    script_.erased.insert(script_.erased.end(), references.begin(), references.end());
  }
  void renew() override { (void)called("renew"); }
  std::unique_ptr<ILogReader> reopen() override {
    const auto lock = called("reopen");
    return std::make_unique<Reader>(script_);
  }

 private:
  std::unique_lock<std::recursive_mutex> called(const std::string& method) {
    std::unique_lock lock(script_.mutex_);
    script_.reach_log(method);
    return lock;
  }

  // As with a real log, the first batch has only the position at which the reader begins.
  LogBatch next_batch(std::size_t most_bytes) {
    const auto lock = called("read");
    LogBatch batch{.is_milestone = !std::exchange(has_read_, true), .trouble = script_.server_trouble};
    for (std::size_t bytes = 0; !batch.is_milestone && at_ < script_.rows.size() && bytes <= most_bytes &&
                                batch.events.size() < script_.settings.in_flight;)
      bytes += batch.events.emplace_back(script_.rows[at_++]).event.event_payload.size();
    batch.position = std::to_string(at_);
    batch.has_caught_up = at_ == script_.rows.size();
    return batch;
  }

  ScriptedLog& script_;
  std::size_t at_{0};
  bool has_read_{false};
};

class ScriptedLog::Log final : public IChangeLog {
 public:
  explicit Log(ScriptedLog& script) : script_(script) {}

  [[nodiscard]] const Settings& settings() const noexcept override { return script_.settings; }
  [[nodiscard]] std::unique_ptr<ILogReader> connect(PositionKeeper /*keeper*/) const override {
    const std::lock_guard lock(script_.mutex_);
    script_.reach_log("connect");
    return std::make_unique<Reader>(script_);
  }
  [[nodiscard]] std::vector<Finding> diagnose() const override { return {}; }
  [[nodiscard]] std::vector<std::string> remove() const override { return {}; }

 private:
  ScriptedLog& script_;
};

/// It does not say that its store lasts.
class ScriptedLog::WatchedConnection : public ForwardingServices {
 public:
  WatchedConnection(std::unique_ptr<IEventRepository> inner, ScriptedLog& script)
      : ForwardingServices(std::move(inner)), script_(script) {}

  std::vector<AppendResult> append(std::span<const NewEvent> events) override { return at("append").append(events); }
  std::vector<Event> query(const EventFilter& filter, const Page& page) override {
    return at("query").query(filter, page);
  }
  std::optional<Event> find(std::string_view number) override {
    return script_.purged_at_once.contains(std::string{number}) ? std::nullopt : at("find").find(number);
  }
  std::optional<std::string> note(std::string_view name) override { return at("note").note(name); }
  void set_note(std::string_view name, std::string_view value) override {
    at("set_note " + std::string{name}).set_note(name, value);
  }
  [[nodiscard]] StoreTraits store_traits() const override {
    StoreTraits traits = inner_->store_traits();
    traits.has_existing_table = script_.has_existing_table;
    return traits;
  }
  std::vector<Event> find_all(std::span<const std::string> numbers) override {
    std::vector<Event> found;
    for (const std::string& number : numbers)
      if (std::optional<Event> event = find(number)) found.push_back(*std::move(event));
    return found;
  }
  [[nodiscard]] bool is_durable() const noexcept override { return false; }

 protected:
  IEventRepository& at(const std::string& method) {
    script_.reach_store(method);
    return *inner_;
  }

 private:
  ScriptedLog& script_;
};

class ScriptedLog::SqlConnection final : public WatchedConnection {
 public:
  using WatchedConnection::WatchedConnection;

  [[nodiscard]] bool is_durable() const noexcept override { return inner_services_.is_durable(); }
  std::vector<Event> find_all(std::span<const std::string> numbers) override {
    return at("find_all").services().find_all(numbers);
  }
};

ScriptedLog::ScriptedLog()
    : change_log(std::make_shared<Log>(*this)),
      context{.store = Store{{}}, .log = [this](LogLevel, std::string_view line) {
                const std::lock_guard lock(mutex_);
                lines_.emplace_back(line);
              }} {
  use_store("memory:", false);
}

ScriptedLog::~ScriptedLog() {
  if (source) source->stop();
  if (test_has_turn_) test_has_turn_.unlock();
  if (run_.valid()) run_.wait();
}

void ScriptedLog::use_store(const std::string& url, bool may_last) {
  const Store plain = init_store(url);
  store = plain.connect();
  context.store = Store{[this, plain, may_last]() -> std::unique_ptr<IEventRepository> {
    if (may_last) return std::make_unique<SqlConnection>(plain.connect(), *this);
    return std::make_unique<WatchedConnection>(plain.connect(), *this);
  }};
}

void ScriptedLog::use_file(const std::string& store_options) {
  use_store("sqlite:" + (folder_.path() / "store.db").string() + (store_options.empty() ? "" : "?") + store_options,
            true);
}

void ScriptedLog::use_file_of_unknown_kind() { use_store("sqlite:" + (folder_.path() / "store.db").string(), false); }

void ScriptedLog::reach_store(const std::string& method) {
  const std::lock_guard lock(mutex_);
  ++calls[method];
  // It is copied, since it may remove itself.
  if (const auto found = before.find(method); found != before.end()) std::function(found->second)();
}

void ScriptedLog::reach_log(const std::string& method) {
  reach_store(method);
  if (refusal_) refusal_();
}

LogEvent& ScriptedLog::commit(const std::string& number, const std::string& aggregate) {
  return rows.emplace_back(LogEvent{.event = make_event(number, aggregate), .place = std::to_string(rows.size())});
}

LogEvent& ScriptedLog::commit_delayed(const std::string& number, Duration delay) {
  LogEvent& row = commit(number);
  row.reference = std::string{kName} + LogRow::kDelayed + number;
  states[number].due = row.event.next_retry_time = store->now() + delay;
  return row;
}

void ScriptedLog::let_rival_read(const LogFeed& rival) { refuse_with(LogInUse(kAnotherReader, rival)); }

void ScriptedLog::open() {
  source = log_source(change_log, options)(context);
  source->prepare();
  has_run_ = false;
}

void ScriptedLog::start(Duration time) {
  if (!source || has_run_) open();
  has_run_ = true;
  run_ = std::async(std::launch::async, [this] { source->run(); });
  pass(time);
}

void ScriptedLog::pass(Duration time) {
  aside([time] { std::this_thread::sleep_for(time); });
}

void ScriptedLog::aside(const std::function<void()>& call) {
  test_has_turn_.unlock();
  call();
  test_has_turn_.lock();
}

void ScriptedLog::stop() {
  source->stop();
  aside([this] { run_.wait(); });
  run_.get();
  source->finish();
}

void ScriptedLog::run() {
  start();
  stop();
}

void ScriptedLog::deliver(Command command) {
  for (const Event& event : store->claim(claim_request(1000)).events) settle(*store, settlement_of(event, command));
}

std::vector<Event> ScriptedLog::stored(std::optional<Status> status) const {
  EventFilter filter;
  if (status) filter.statuses = {*status};
  return store->query(filter, {.limit = 1000, .after_id = {}});
}

std::size_t ScriptedLog::logged(std::string_view part) const {
  return static_cast<std::size_t>(
      std::count_if(lines_.begin(), lines_.end(), [part](const std::string& line) { return contains(line, part); }));
}

}  // namespace waybill::test
