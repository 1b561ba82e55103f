#include "waybill/transports/builtin.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <utility>

#include "common/event_line.hpp"
#include "components.hpp"
#include "core/internal/child_process.hpp"
#include "core/internal/notes.hpp"
#ifdef WAYBILL_WITH_SHAPING
#include "features/shaping/shaping.hpp"
#endif
#include "transports/internal/trial.hpp"
#include "waybill/subscription_tables.hpp"
#include "waybill/transports/broker.hpp"
#include "waybill/transports/exec.hpp"
#include "waybill/transports/stdout.hpp"

namespace waybill {
namespace {

constexpr std::array<OptionSpec, 1> kStdoutOptions{transports::kFormatOption};

constexpr std::array<OptionSpec, 4> kExecOptions{{
    transports::kFormatOption,
    {"timeout", OptionType::duration, "30s", "how long one run may take; then it is killed and counts as failed",
     "1ms..24h"},
    {"other", OptionType::choice, "retry",
     "after an exit status other than 0 (done) and 75 (always retried): retry the event, or reject it for good",
     "retry|reject"},
    {"env", OptionType::text, "*",
     "the environment variables that the program inherits: names such as PATH,LC_*, none, or all; * is all but "
     "Waybill's own secrets"},
}};

/// These schemes name no place: anything but options behind the colon is a mistake.
void require_bare(const Url& url) {
  if (url.has_authority || !url.path.empty())
    throw ConfigError(url.scheme + ": takes no host or path, only options: got '" + redacted_with_unknown(url, {}) +
                      "'");
}

TransportRegistry::Entry stdout_entry() {
  // One sink for all workers of the process, or their lines would mix.
  auto sink = std::make_shared<LineSink>(STDOUT_FILENO);
  return {[sink](const Url& url, const OpenContext&) {
            require_bare(url);
            return make_line_transport(sink, transports::line_format(Options(url, kStdoutOptions).text("format")));
          },
          "stdout:?OPTIONS", "one line of JSON for each event, on standard output", kStdoutOptions};
}

std::vector<std::string> inherited_by(std::string env) {
  if (env == "all") return {"*"};
  if (env == "none") return {};
  if (env.find('=') != std::string::npos) throw ConfigError("exec: env= takes names such as PATH,LC_*, and no values");
  std::replace(env.begin(), env.end(), ',', ' ');
  return detail::words_of(env);
}

TransportRegistry::Entry exec_entry() {
  return {[](const Url& url, const OpenContext& context) {
            if (url.has_authority)
              throw ConfigError("exec: takes a program, not a host; write exec:/path/to/program ARG, got '" +
                                redacted_with_unknown(url, {}) + "'");
            const Options given(url, kExecOptions);
            ExecOptions options;
            options.command = detail::words_of(url.path);
            options.time_limit = given.duration("timeout");
            options.reject_others = given.text("other") == "reject";
            options.format = transports::line_format(given.text("format"));
            options.inherited = inherited_by(given.text("env"));
            options.inherits_secrets = given.text("env") == "all";
            if (context.log && !options.command.empty() && !detail::is_program(options.command.front()))
              context.log(LogLevel::warning, "exec: '" + options.command.front() +
                                                 "' is not found or not executable; its events wait until it is");
            return make_exec_transport(std::move(options));
          },
          "exec:PROGRAM ARGS", "runs a local program, with the event on its standard input", kExecOptions};
}

TransportRegistry::Entry handler_entry(std::shared_ptr<const HandlerMap> handlers) {
  return {[handlers = std::move(handlers)](const Url& url, const OpenContext&) {
            require_bare(url);
            const Options options{url, {}};
            if (!handlers || handlers->empty())
              throw ConfigError("handler: delivers to C++ functions, and this program has registered none");
            return make_handler_transport(handlers);
          },
          "handler:",
          "calls the function that a C++ program with an embedded relay has registered for the event's type",
          {}};
}

/// Subscriptions find their events by themselves, whatever the status: this only finishes those that no route sends.
class LeftToSubscriptions final : public ITransport {
 public:
  explicit LeftToSubscriptions(std::unique_ptr<IEventRepository> store) : store_(std::move(store)) {}

  std::vector<Outcome> deliver(std::span<const Event> events, Duration /*budget*/) override {
    try {
      if (notes::kSubscriptions.read(*store_).empty())
        throw TransportError("the store has no subscriptions; `waybill subscriptions add` makes one");
    } catch (const StorageError& error) {
      throw TransportError(error.what());
    }
    return {events.size(), Outcome::delivered()};
  }

 private:
  std::unique_ptr<IEventRepository> store_;
};

TransportRegistry::Entry subscriptions_entry() {
  return {[](const Url& url, const OpenContext& context) {
            require_bare(url);
            const Options options{url, {}};
            if (!context.open_store) throw ConfigError("subscriptions: is for a route of a relay");
            return std::make_unique<LeftToSubscriptions>(context.open_store());
          },
          "subscriptions:",
          "delivers the event only to the store's subscriptions",
          {}};
}

/// Those that send a payload somewhere.
void register_senders(TransportRegistry& registry, const WouldListen& trial) {
  registry.add("exec", exec_entry());
  registry.add("stdout", stdout_entry());
  for (const brokers::Broker* broker : brokers::builtin_brokers()) brokers::register_broker(registry, *broker);
  if (const auto add = transports::linked().register_http) add(registry);
  if (const auto add = transports::linked().register_zmq) add(registry, trial);
}

void register_all(TransportRegistry& registry, std::shared_ptr<const HandlerMap> handlers, const WouldListen& trial) {
  registry.add("handler", handler_entry(std::move(handlers)));
  registry.add("subscriptions", subscriptions_entry());
  // A program that is older than these transports may have its own under their names.
  constexpr std::array<std::string_view, 4> kReplaceable{"redis", "rediss", "sns", "sqs"};
  TransportRegistry senders{"transport"};
  register_senders(senders, trial);
  for (const auto& [scheme, plain] : senders.entries()) {
#ifdef WAYBILL_WITH_SHAPING
    const TransportRegistry::Entry entry = transports::with_shaping(plain);
#else
    const TransportRegistry::Entry& entry = plain;
#endif
    if (std::ranges::count(kReplaceable, scheme) > 0)
      registry.add_default(scheme, entry);
    else
      registry.add(scheme, entry);
  }
}

}  // namespace

void register_builtin_transports(TransportRegistry& registry, std::shared_ptr<const HandlerMap> handlers) {
  register_all(registry, std::move(handlers), {});
}

void register_trial_transports(TransportRegistry& registry, const WouldListen& would_listen,
                               std::shared_ptr<const HandlerMap> handlers) {
  register_all(
      registry, std::move(handlers), would_listen ? would_listen : [](const std::string&) {});
}

}  // namespace waybill
