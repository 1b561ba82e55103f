// The service of handlers.md, on a HandlerRelay. Its inbox works on SQLite only.

#include <SQLiteCpp/SQLiteCpp.h>

#include <filesystem>
#include <iostream>
#include <mutex>
#include <nlohmann/json.hpp>
#include <waybill/waybill.hpp>

namespace {

using Json = nlohmann::json;
using Seconds = std::chrono::duration<double>;

void say(const Json& line) {
  static std::mutex mutex;
  const std::lock_guard lock(mutex);
  std::cout << line.dump() << std::endl;
}

void obey(const waybill::Event& event) {
  const int attempt = event.retry_count + 1;
  say({{"event", {{"no", event.event_no}, {"attempt", attempt}}}});
  const Json payload = Json::parse(event.event_payload);
  const auto wait = [&](const char* name) { return Seconds{std::stod(payload.at(name).get<std::string>())}; };
  std::this_thread::sleep_for(std::chrono::milliseconds{payload.value("sleep_ms", 0)});
  if (attempt < payload.value("fail_until", 0)) throw std::runtime_error("not yet");
  if (payload.contains("reject")) throw waybill::RejectEvent(payload.value("reject", ""));
  if (std::filesystem::exists(payload.value("until", ""))) return;
  if (payload.contains("later")) throw waybill::RetryLater(wait("later"), "still packing");
  if (payload.contains("down")) throw waybill::DependencyDown("no mail server", wait("down"));
}

void obey_once(const std::string& url, const std::string& inbox, const waybill::Event& event) {
  SQLite::Database db(waybill::Url::parse(url).path, SQLite::OPEN_READWRITE);
  waybill::SqliteOutbox::configure(db.getHandle());
  SQLite::Transaction transaction(db, SQLite::TransactionBehavior::IMMEDIATE);
  if (!waybill::SqliteInbox(db.getHandle()).consume_once(inbox, event.event_no)) return;
  SQLite::Statement insert(db, "INSERT INTO handled (event_no, aggregate_id) VALUES (?, ?)");
  insert.bind(1, event.event_no);
  insert.bind(2, event.aggregate_id);
  insert.exec();
  obey(event);
  transaction.commit();
}

waybill::HandlerRelayOptions options_of(const Json& settings) {
  waybill::HandlerRelayOptions options;
  options.pattern = settings.value("match", "*");
  options.workers = settings.value("concurrency", 4U);
  const std::vector<std::string> arguments = settings.at("arguments");
  for (std::size_t at = 0; at + 1 < arguments.size(); at += 2) {
    if (arguments[at] == "--retry") options.retry = waybill::RetryPolicy::parse(arguments[at + 1]);
    if (arguments[at] == "--lease") options.lease = waybill::parse_duration(arguments[at + 1]).value_or(options.lease);
  }
  options.log = [](waybill::LogLevel level, std::string_view line) {
    say({{"log", line}, {"level", level == waybill::LogLevel::info ? "info" : "warning"}});
  };
  return options;
}

void answer_requests(const waybill::Store& store) {
  const auto connection = store.connect();
  for (std::string line; std::getline(std::cin, line);) {
    const waybill::HealthVerdict verdict = waybill::judge_health(*connection, {});
    say({{"status",
          {{"state", to_string(verdict.delivery)},
           {"summary", verdict.summary()},
           {"dead", connection->stats({}).dead}}}});
  }
}

}  // namespace

int main(int /*argc*/, char** argv) try {
  const Json settings = Json::parse(argv[1]);
  const std::string url = settings.at("store");
  const std::string inbox = settings.value("inbox", "");
  const waybill::Store store = waybill::open_store(url);
  waybill::HandlerRelay relay(store, options_of(settings));
  for (const std::string& type : settings.at("types").get<std::vector<std::string>>())
    relay.on(type, [&](const waybill::Event& event) { inbox.empty() ? obey(event) : obey_once(url, inbox, event); });
  std::jthread delivering = relay.start();
  // It comes after the relay's threads on purpose.
  const waybill::StopOnSignals signals([&](int) { delivering.request_stop(); });
  std::thread(answer_requests, store).detach();
  say({{"ready", true}});
  delivering.join();
  std::quick_exit(0);  // The other thread still reads standard input.
} catch (const std::exception& error) {
  say({{"error", error.what()}});
  return 1;
}
