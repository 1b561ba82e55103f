#include "sources/scripted_source.hpp"

#include <algorithm>
#include <mutex>
#include <stdexcept>
#include <utility>

#include "core/internal/store_services.hpp"
#include "support/forwarding_services.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/transports/broker.hpp"

namespace waybill::test {
namespace {

class ScriptedConsumer final : public brokers::IConsumer {
 public:
  explicit ScriptedConsumer(BrokerScript& script) : script_(script) {}

  Messages receive(Duration wait) override {
    script_.waits.push_back(wait);
    if (script_.steps.empty()) {
      if (!script_.at_end) throw std::logic_error("the source goes on after stop()");
      std::exchange(script_.at_end, {})();
      return {};
    }
    const auto step = std::move(script_.steps.front());
    script_.steps.pop_front();
    return step();
  }
  void acknowledge() override { called("ack"); }
  void acknowledge_first(std::size_t count) override { called("ack first " + std::to_string(count)); }
  void keep_alive() override { called("keep alive"); }
  void set_room(std::size_t count) override { script_.room = count; }
  [[nodiscard]] bool ready() const override {
    script_.before("ready");
    return script_.ready;
  }
  [[nodiscard]] std::string trouble() const override { return script_.trouble; }
  [[nodiscard]] std::optional<std::uint64_t> lag() const override { return script_.lag; }
  [[nodiscard]] std::vector<brokers::Loss> take_losses() override { return std::exchange(script_.losses, {}); }
  [[nodiscard]] std::string checkpoint() const override { return script_.checkpoint; }

 private:
  void called(const std::string& call) {
    script_.calls.push_back(call);
    script_.before(call);
  }

  BrokerScript& script_;
};

/// A broker connects through a plain function, which finds its script by the URL's port. No socket is opened.
class ScriptsByPort {
 public:
  static ScriptsByPort& all() {
    static ScriptsByPort scripts;
    return scripts;
  }
  std::uint16_t add(BrokerScript& script) {
    const std::lock_guard lock(mutex_);
    scripts_[++last_] = &script;
    return last_;
  }
  void remove(std::uint16_t port) {
    const std::lock_guard lock(mutex_);
    scripts_.erase(port);
  }
  BrokerScript& at(std::uint16_t port) {
    const std::lock_guard lock(mutex_);
    return *scripts_.at(port);
  }

 private:
  std::mutex mutex_;
  std::map<std::uint16_t, BrokerScript*> scripts_;
  std::uint16_t last_{0};
};

std::unique_ptr<brokers::IConsumer> connect_to_script(const brokers::Settings& settings) {
  BrokerScript& script = ScriptsByPort::all().at(settings.hosts.front().port);
  script.connections.push_back(settings);
  return std::make_unique<ScriptedConsumer>(script);
}

const brokers::Broker& scripted_broker() {
  static const brokers::Broker kBroker{.name = "Script",
                                       .scheme = "scripted",
                                       .port = 1,
                                       .binding = {.prefix = "ce_", .content_type = "content-type"},
                                       .consumer = {.usage = "HOST/TOPIC", .connect = connect_to_script}};
  return kBroker;
}

/// SourceContext::wrap_store does not see the notes, the inbox and the dead events, so the connection itself is
/// wrapped.
class WatchedStore final : public ForwardingServices {
 public:
  WatchedStore(std::unique_ptr<IEventRepository> inner, StoreWatch& watch)
      : ForwardingServices(std::move(inner)), watch_(watch) {}

  std::vector<AppendResult> append(std::span<const NewEvent> events) override {
    called("append", events);
    return inner_->append(events);
  }
  std::optional<std::string> note(std::string_view name) override {
    called("note");
    return inner_->note(name);
  }
  void set_note(std::string_view name, std::string_view value) override {
    called("set_note");
    inner_->set_note(name, value);
  }
  std::size_t change(const EventFilter& filter, const EventChange& change, std::size_t limit) override {
    if (change.kind == EventChange::Kind::cancel) called("cancel");
    return inner_->change(filter, change, limit);
  }
  void append_dead(std::span<const NewEvent> events, std::span<const std::string> reasons) override {
    called("append_dead", events);
    inner_services_.append_dead(events, reasons);
  }
  void replace_dead(std::span<const NewEvent> events) override {
    called("replace_dead", events);
    inner_services_.replace_dead(events);
  }
  bool is_consumed(std::string_view consumer, std::string_view event_no) override {
    called("is_consumed");
    return inner_services_.is_consumed(consumer, event_no);
  }
  void mark_consumed(std::string_view consumer, std::span<const std::string> numbers) override {
    called("mark_consumed");
    inner_services_.mark_consumed(consumer, numbers);
  }
  std::size_t room(std::size_t payload_bytes) override {
    called("room");
    watch_.room_asked_for.push_back(payload_bytes);
    return inner_services_.room(payload_bytes);
  }

 private:
  void called(const std::string& method, std::span<const NewEvent> events = {}) {
    ++watch_.calls[method];
    watch_.before(method, events);
  }

  StoreWatch& watch_;
};

}  // namespace

ScriptedSource::ScriptedSource(const std::string& source_options, const std::string& store_options)
    : context{.store = Store{{}}, .log = [this](LogLevel, std::string_view line) { log.emplace_back(line); }},
      port_(ScriptsByPort::all().add(broker)) {
  set_source_options(source_options);
  set_store_options(store_options);
}

ScriptedSource::~ScriptedSource() { ScriptsByPort::all().remove(port_); }

void ScriptedSource::set_source_options(const std::string& text) {
  // No machine is so slow that these limits run out.
  const std::string limits = contains(text, "timeout=") ? "" : "timeout=1h&connect_timeout=10m";
  options.url = "scripted://broker.invalid:" + std::to_string(port_) + "/orders?" + limits +
                (limits.empty() || text.empty() ? "" : "&") + text;
}

void ScriptedSource::set_store_options(const std::string& text) {
  const Store plain = init_store("sqlite:" + (folder_.path() / "store.db").string() + (text.empty() ? "" : "?") + text);
  connection_ = plain.connect();
  context.store = Store{[this, plain] { return std::make_unique<WatchedStore>(plain.connect(), watch); }};
}

void ScriptedSource::then(Messages messages, std::function<void()> action) {
  broker.steps.emplace_back([given = std::move(messages), act = std::move(action)] {
    if (act) act();
    return given;
  });
}

void ScriptedSource::fail(const std::string& method, ErrorCode code, std::size_t times) {
  watch.before = [method, code, times](const std::string& called, std::span<const NewEvent>) mutable {
    if (called != method || times == 0) return;
    --times;
    throw StorageError(code, method + " has failed");
  };
}

void ScriptedSource::open() {
  source_ = broker_source(options)(context);
  has_run_ = false;
}

void ScriptedSource::run() {
  if (!source_ || has_run_) open();
  has_run_ = true;
  broker.at_end = [this] { stop(); };
  source_->run();
}

void ScriptedSource::take(Messages messages) {
  then(std::move(messages));
  run();
}

std::optional<ErrorCode> ScriptedSource::run_to_error() {
  try {
    run();
  } catch (const StorageError& error) {
    return error.code();
  }
  return std::nullopt;
}

RereadResult ScriptedSource::reread(const std::function<bool()>& goes_on) {
  return reread_messages(options, context, goes_on);
}

std::vector<Event> ScriptedSource::events(Status status) {
  EventFilter filter;
  filter.statuses = {status};
  return connection_->query(filter, {.limit = 1000, .after_id = {}});
}

Texts ScriptedSource::numbers() {
  Texts all;
  for (const Event& event : events()) all.push_back(event.event_no);
  return all;
}

std::size_t ScriptedSource::logged(std::string_view part) const {
  return static_cast<std::size_t>(
      std::count_if(log.begin(), log.end(), [part](const std::string& line) { return contains(line, part); }));
}

std::string event_json(const std::string& number, const std::string& payload, const std::string& more) {
  return R"({"event_no":")" + number +
         R"(","aggregate_type":"ORDER","aggregate_id":"1","event_type":"PAID","event_payload":)" + payload + more + '}';
}

std::string cloudevent_json(const std::string& id, const std::string& source, const std::string& more) {
  return R"({"specversion":"1.0","type":"PAID","id":")" + id + R"(","source":")" + source + '"' + more + '}';
}

brokers::Message message_with(std::string body, std::string position) {
  return {.topic = "orders", .body = std::move(body), .position = std::move(position)};
}

Messages event_messages(int first, int last) {
  Messages messages;
  for (int number = first; number <= last; ++number)
    messages.push_back(message_with(event_json("E" + std::to_string(number)), std::to_string(number)));
  return messages;
}

}  // namespace waybill::test

// These are all the functions of the library's brokers/catalog.cpp. The linker therefore leaves that file out, and this
// program knows the scripted broker alone.
namespace waybill::brokers {

std::span<const Broker* const> builtin_brokers() {
  static const Broker* const kOnly = &test::scripted_broker();
  return {&kOnly, 1};
}

const Broker* find_broker(std::string_view scheme) {
  return scheme == test::scripted_broker().scheme ? &test::scripted_broker() : nullptr;
}

const Broker& broker_of(const Url& url) {
  if (const Broker* broker = find_broker(url.scheme)) return *broker;
  throw ConfigError("this program knows no broker but the scripted one");
}

}  // namespace waybill::brokers
