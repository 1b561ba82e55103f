#include "http/http_options.hpp"

#include <array>
#include <charconv>
#include <sstream>

#include "core/internal/text_file.hpp"
#include "http/own_headers.hpp"
#include "waybill/error.hpp"

namespace waybill::transports {
namespace {

constexpr std::array<OptionSpec, 27> kHttpOptions{{
    {"mode", OptionType::choice, "binary",
     "binary: CloudEvents attributes as headers; structured: one JSON object for each event; batch: a JSON array of "
     "events",
     "binary|structured|batch"},
    {"batch_events", OptionType::integer, "100", "with mode=batch: the most events in one request", "1..10000"},
    {"batch_bytes", OptionType::bytes, "1MiB",
     "with mode=batch: the most bytes in one request; a request always holds at least one event", "1..1GiB"},
    {"compression", OptionType::choice, "none", "with mode=batch: how the request's body is compressed", "none|gzip"},
    {"method", OptionType::choice, "POST", "the request's method", "POST|PUT|PATCH"},
    {"content_type", OptionType::text, "",
     "with mode=binary: the Content-Type of the body, for a template that renders a form, XML or text"},
    {"query", OptionType::text, "",
     "the query string to send to the receiver, as name=value&…; may hold placeholders such as {topic}"},
    {"hide_path", OptionType::choice, "auto",
     "auto: only those who manage a subscription see its path, without parts that look like a key; yes: nobody does; "
     "no: logs, metrics and all views show it",
     "auto|yes|no"},
    {"header", OptionType::text, "",
     "an additional header, as Name:value; may be repeated, and may hold placeholders such as {topic}"},
    {"header_file", OptionType::text, "", "file with additional headers, one `Name: value` on each line"},
    {"bearer_token", OptionType::text, "", "sent as `Authorization: Bearer TOKEN`"},
    {"token_file", OptionType::text, "", "file with a bearer token"},
    {"sign_secret_file", OptionType::text, "",
     "file with one Standard Webhooks secret on each line, whsec_… (HMAC-SHA256) or whsk_… (ed25519); every secret "
     "signs each request"},
    {"concurrency", OptionType::integer, "16", "how many requests may be under way at once", "1..1000"},
    {"timeout", OptionType::duration, "10s",
     "time limit for one request, including the time to connect; it begins anew while the upload makes progress",
     "1ms..1h"},
    {"connect_timeout", OptionType::duration, "5s", "time limit for connecting", "1ms..1h"},
    {"ca_file", OptionType::text, "", "PEM file of the authorities that are trusted, in place of the system's"},
    {"client_cert_file", OptionType::text, "", "PEM file of the client certificate for mutual TLS"},
    {"client_key_file", OptionType::text, "", "PEM file of the client certificate's private key"},
    {"verify", OptionType::boolean, "yes",
     "check the server's certificate; no: accept any certificate, so that an attacker could intercept requests"},
    {"proxy", OptionType::text, "",
     "the proxy's URL; without it, the environment variables http_proxy, https_proxy and no_proxy apply"},
    {"deliver_on", OptionType::text, "",
     "HTTP statuses that count as delivered, such as 409,412, or a class such as 3xx"},
    {"retry_on", OptionType::text, "",
     "HTTP statuses after which the event is retried, as most 4xx and 5xx are by default; the class 4xx leaves out "
     "401, 407, 410 and 429, which by default pause requests (see wait_on)"},
    {"reject_on", OptionType::text, "",
     "HTTP statuses that reject the event for good; the other statuses keep their meaning"},
    {"wait_on", OptionType::text, "",
     "HTTP statuses that mean that the destination is unavailable: requests to the address pause, and events wait"},
    {"retry_after_max", OptionType::duration, "1h", "the longest wait that a Retry-After header can cause", "0s..24h"},
    {"response_limit", OptionType::bytes, "64KiB",
     "the most bytes read of a response's body; the rest is ignored, and the status still decides the outcome",
     "0..64MiB"},
}};

std::vector<std::string> lines_of(const std::string& path, const char* option) {
  return path.empty() ? std::vector<std::string>{} : read_setting_lines(path, option);
}

/// Single statuses into `list`; returns the first status of each class.
std::vector<long> read_statuses(const Options& given, const char* option, std::set<long>& list) {
  std::vector<long> classes;
  std::istringstream words(given.text(option));
  for (std::string word; std::getline(words, word, ',');) {
    const bool is_class = word.ends_with("xx") || word.ends_with("XX");
    const std::string number = is_class ? word.substr(0, word.size() - 2) + "00" : word;
    long status = 0;
    const auto [end, error] = std::from_chars(number.data(), number.data() + number.size(), status);
    if (error != std::errc{} || end != number.data() + number.size() || status < 200 || status > 599)
      throw ConfigError(std::string(option) + ": '" + word + "' is no status from 200 to 599; write 409,412 or 4xx");
    if (is_class)
      classes.push_back(status);
    else
      list.insert(status);
  }
  return classes;
}

/// A class stands for those of its statuses that no option names singly.
void read_meanings(const Options& given, HttpOptions& options) {
  std::set<long> single{401, 407, 410, 429};  // they say nothing of the event
  std::vector<std::pair<long, std::set<long>*>> classes;
  const auto read = [&](const char* option, std::set<long>& list) {
    for (const long first : read_statuses(given, option, list)) classes.emplace_back(first, &list);
    single.insert(list.begin(), list.end());
  };
  read("deliver_on", options.deliver_on);
  read("retry_on", options.retry_on);
  read("reject_on", options.reject_on);
  read("wait_on", options.wait_on);
  for (const auto& [first, list] : classes)
    for (long status = first; status < first + 100; ++status)
      if (!single.contains(status)) list->insert(status);
}

/// A file may have headers that the transport sets, too: Host has its uses, and the others draw a warning.
void read_headers(const Options& given, HttpOptions& options) {
  options.headers = lines_of(given.text("header_file"), "header_file");
  if (const auto lines = lines_of(given.text("token_file"), "token_file"); !lines.empty())
    options.token = lines.front();
  if (given.given("bearer_token")) {
    if (!options.token.empty()) throw ConfigError("a bearer_token and a token_file; leave one out");
    if (!options.target.user.empty()) throw ConfigError("a bearer_token and a user in the URL; leave one out");
    if (OwnHeaders(options).has("Authorization"))
      throw ConfigError("a bearer_token and an Authorization in header_file; leave one out");
    options.token = given.text("bearer_token");
    if (options.token.empty() || options.token.find(' ') != std::string::npos)
      throw ConfigError("bearer_token: write the token alone, without blanks and without the word Bearer");
  }
  if (given.given("header")) add_checked_headers(given.text("header"), options);
}

HttpMode mode_of(const std::string& name) {
  if (name == "structured") return HttpMode::structured;
  return name == "batch" ? HttpMode::batch : HttpMode::binary;
}

}  // namespace

std::span<const OptionSpec> http_option_specs() { return kHttpOptions; }

HttpOptions http_options(const Url& url) {
  const Options given(url, kHttpOptions);
  HttpOptions options;
  options.target = url;
  std::erase_if(options.target.query, [](const auto& option) { return option.first != "hide_path"; });
  options.query = given.text("query");
  options.mode = mode_of(given.text("mode"));
  options.batch_events = static_cast<std::size_t>(given.integer("batch_events"));
  options.batch_bytes = given.bytes("batch_bytes");
  options.compression = given.text("compression") == "gzip" ? HttpCompression::gzip : HttpCompression::none;
  options.method = given.text("method");
  options.content_type = given.text("content_type");
  read_headers(given, options);
  options.sign_secrets = lines_of(given.text("sign_secret_file"), "sign_secret_file");
  options.concurrency = static_cast<std::size_t>(given.integer("concurrency"));
  options.timeout = given.duration("timeout");
  options.connect_timeout = given.duration("connect_timeout");
  options.ca_file = given.text("ca_file");
  options.client_cert_file = given.text("client_cert_file");
  options.client_key_file = given.text("client_key_file");
  if (!options.client_key_file.empty() && options.client_cert_file.empty())
    throw ConfigError("client_key_file needs a client_cert_file");
  options.verify = given.boolean("verify");
  options.proxy = given.text("proxy");
  read_meanings(given, options);
  options.retry_after_max = given.duration("retry_after_max");
  options.response_limit = given.bytes("response_limit");
  return options;
}

}  // namespace waybill::transports
