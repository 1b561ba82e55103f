#include "http/http_factory.hpp"

#include <strings.h>

#include <algorithm>
#include <filesystem>
#include <mutex>

#include "common/store_origin.hpp"
#include "components.hpp"
#include "http/http_message.hpp"
#include "http/http_options.hpp"
#include "http/http_sender.hpp"

namespace waybill::transports {
namespace {

namespace fs = std::filesystem;

bool sets_host(const std::string& line) { return ::strncasecmp(line.c_str(), "Host:", 5) == 0; }

/// Reads the files that its URL names again when they have changed: secrets, tokens and certificates are replaced
/// without a restart.
class FreshHttpTransport final : public ITransport, public ISender {
 public:
  FreshHttpTransport(Url url, const OpenContext& context)
      : url_(std::move(url)),
        log_(context.log),
        debug_(context.debug),
        sign_secrets_(context.sign_secrets),
        refuse_address_(context.refuse_address),
        identity_(store_identity_reader(context)),
        stamps_(stamps()),
        inner_(open()) {}

  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    follow_files();
    return inner_->deliver(events, budget);
  }
  [[nodiscard]] ISender* window_sender() override { return inner_->window_sender() != nullptr ? this : nullptr; }

  [[nodiscard]] std::size_t slots() const override { return sender_of(inner_).slots(); }
  [[nodiscard]] Duration timeout() const override { return sender_of(inner_).timeout(); }
  // The requests that were begun with the old files go on beside the new ones.
  void advance(IWindow& window, Duration wait) override {
    const bool is_due = sender_of(inner_).is_idle() || steady_time() - looked_at_ >= kLookEvery;
    if (!stamps_.empty() && !old_ && is_due) follow_files();
    HttpSender& sender = sender_of(inner_);
    sender.advance(window, old_ ? std::min(wait, kShortWait) : wait);
    if (!old_) return;
    sender_of(old_).advance(window, sender.is_idle() ? std::min(wait, kShortWait) : Duration{0});
    if (sender_of(old_).is_idle()) old_.reset();
  }
  void wake() noexcept override {
    const std::lock_guard lock(mutex_);
    sender_of(inner_).wake();
  }
  void abandon() noexcept override {
    sender_of(inner_).abandon();
    old_.reset();
  }
  [[nodiscard]] bool share_poller(std::shared_ptr<IPoller>& poller, const std::function<void()>& on_ready) override {
    if (!sender_of(inner_).share_poller(poller, on_ready)) return false;
    poller_ = poller;
    on_ready_ = on_ready;
    return true;
  }

 private:
  static constexpr Duration kLookEvery = std::chrono::milliseconds{100};
  static constexpr Duration kShortWait = std::chrono::milliseconds{5};

  [[nodiscard]] static HttpSender& sender_of(const std::unique_ptr<ITransport>& transport) {
    return static_cast<HttpSender&>(*transport);
  }

  struct Stamp {
    fs::file_time_type written{};
    std::uintmax_t size{0};
    bool operator==(const Stamp&) const = default;
  };
  using Stamps = std::vector<Stamp>;

  [[nodiscard]] Stamps stamps() const {
    Stamps list;
    for (const auto& [key, file] : url_.query) {
      if (!key.ends_with("_file")) continue;
      std::error_code none;  // a file that is gone has a stamp, too
      list.push_back({fs::last_write_time(file, none), fs::file_size(file, none)});
    }
    return list;
  }

  [[nodiscard]] std::unique_ptr<ITransport> open() const {
    HttpOptions options = http_options(url_);
    for (const std::string& line : options.headers)
      if (const std::string conflict = conflict_of_header(line); log_ && !conflict.empty() && !sets_host(line))
        log_(LogLevel::warning, url_.host + ": header_file: " + conflict + "; take it out, as header= would refuse it");
    if (identity_) {
      options.origin = [read = identity_] { return read().origin; };
      options.is_store_ephemeral = [read = identity_] { return read().is_ephemeral; };
    }
    options.debug = debug_;
    options.sign_secrets.insert(options.sign_secrets.end(), sign_secrets_.begin(), sign_secrets_.end());
    options.refuse_address = refuse_address_;
    return make_http_transport(std::move(options));
  }

  void follow_files() {
    looked_at_ = steady_time();
    Stamps now = stamps();
    if (now == stamps_) return;
    stamps_ = std::move(now);
    try {
      std::unique_ptr<ITransport> other = open();
      if (poller_ && !sender_of(other).share_poller(poller_, on_ready_)) throw ConfigError("no descriptor is left");
      {
        const std::lock_guard lock(mutex_);
        std::swap(inner_, other);
      }
      if (other->window_sender() != nullptr && !sender_of(other).is_idle()) {
        sender_of(other).retire();
        old_ = std::move(other);
      }
      if (log_) log_(LogLevel::info, url_.host + ": its files have changed and were read again");
    } catch (const ConfigError& error) {  // half written, perhaps: then it will change once more
      if (log_)
        log_(LogLevel::warning, url_.host + ": its files have changed, the old ones stay in use: " + error.what());
    }
  }

  Url url_;
  LogSink log_;
  std::function<void(std::string_view)> debug_;
  std::vector<std::string> sign_secrets_;
  std::function<std::string(std::string_view)> refuse_address_;
  std::function<StoreIdentity()> identity_;
  Stamps stamps_;
  Duration looked_at_{0};
  std::shared_ptr<IPoller> poller_;  ///< These two are kept for the sender that reads the files again.
  std::function<void()> on_ready_;
  std::mutex mutex_;  ///< It is held to replace `inner_`, and by wake().
  std::unique_ptr<ITransport> inner_;
  std::unique_ptr<ITransport> old_;
};

TransportRegistry::Entry entry(const std::string& scheme) {
  return {[](const Url& url, const OpenContext& context) { return std::make_unique<FreshHttpTransport>(url, context); },
          scheme + "://[USER@]HOST[:PORT]/PATH", "CloudEvents over HTTP, optionally signed as Standard Webhooks",
          http_option_specs(),
          [](const Url& url, const Event& event) { (void)UrlTemplate(url, "").fill(event, {"origin"}); }};
}

}  // namespace

void check_confined_http(const Url& url) {
  const HttpOptions options = http_options(url);
  const RequestWriter writer(options);
  require_confined_headers(options);
}

void register_http(TransportRegistry& registry) {
  registry.add("http", entry("http"));
  registry.add("https", entry("https"));
}

extern "C" void waybill_component_http(Components& components) {
  components.register_http = register_http;
  components.check_confined_http = check_confined_http;
}

}  // namespace waybill::transports
