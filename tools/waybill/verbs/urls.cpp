// The verb `waybill urls`, which lists the URL schemes and options of this build's stores and transports.

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "config/source_list.hpp"
#include "output/json_text.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verb.hpp"
#include "waybill/backends/log.hpp"
#include "waybill/transports/broker.hpp"

namespace waybill::cli {
namespace {

const char* type_name(OptionType type) {
  switch (type) {
    case OptionType::text:
      return "text";
    case OptionType::integer:
      return "number";
    case OptionType::bytes:
      return "bytes";
    case OptionType::duration:
      return "duration";
    case OptionType::boolean:
      return "yes|no";
    case OptionType::choice:
      break;
  }
  return "choice";
}

std::string accepted_values_text(const OptionSpec& spec) {
  if (spec.type == OptionType::choice) return std::string{spec.choices};
  std::string text = type_name(spec.type);
  if (!spec.choices.empty()) text += " " + std::string{spec.choices};
  return text;
}

template <class Interface>
void print_text(const char* title, const FactoryRegistry<Interface>& registry) {
  print_line(title);
  for (const auto& [scheme, entry] : registry.entries()) {
    print_line("  " + entry.usage + "   " + entry.help);
    if (entry.options.empty()) continue;
    Table table{{{"    OPTION", 0}, {"VALUES", 0}, {"DEFAULT", 0}, {"", 0}}};
    for (const OptionSpec& spec : entry.options)
      table.add({"    " + std::string{spec.name}, accepted_values_text(spec), std::string{spec.default_value},
                 std::string{spec.help}});
    table.print();
  }
}

template <class Interface>
void print_json(const char* kind, const FactoryRegistry<Interface>& registry) {
  for (const auto& [scheme, entry] : registry.entries()) {
    nlohmann::ordered_json options = nlohmann::ordered_json::array();
    for (const OptionSpec& spec : entry.options)
      push_object(options, {{"name", spec.name},
                            {"type", type_name(spec.type)},
                            {"values", accepted_values_text(spec)},
                            {"default", spec.default_value},
                            {"help", spec.help}});
    print_line(object_text(
        {{"kind", kind}, {"scheme", scheme}, {"usage", entry.usage}, {"help", entry.help}, {"options", options}}));
  }
}

/// Describes the sources (brokers and databases' logs) as a registry, for print_text(). Its entries can't be opened.
TransportRegistry source_url_registry() {
  TransportRegistry sources{"source"};
  for (const brokers::Broker* broker : brokers::builtin_brokers()) {
    if (broker->consumer.connect == nullptr) continue;
    const std::string scheme{broker->scheme};
    sources.add(scheme, {{},
                         scheme + "://" + std::string{broker->consumer.usage},
                         "messages from " + std::string{broker->name},
                         brokers::options_of(*broker, brokers::Role::consumer)});
  }
  if constexpr (kWithChangeLog) {
    const FactoryRegistry<IChangeLog> logs = builtin_logs();
    for (const auto& [scheme, entry] : logs.entries())
      sources.add(scheme, {{}, entry.usage, entry.help, entry.options});
  }
  return sources;
}

}  // namespace

Action define_urls(CLI::App& app, Session& session) {
  app.footer(
      "Options go behind a question mark: sqlite:events.db?synchronous=normal&busy_timeout=10s\n\n"
      "Examples:\n  waybill urls\n  waybill urls --json");
  return [&session] {
    if (session.common.json) {
      print_json("store", session.stores);
      print_json("transport", session.transports);
    } else {
      print_text("Stores (--store URL)", session.stores);
      print_text("\nTransports (relay --to [PATTERN=]URL)", session.transports);
      print_text("\nSources (consume URL)", source_url_registry());
    }
    return static_cast<int>(kDone);
  };
}

}  // namespace waybill::cli
