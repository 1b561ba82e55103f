// Validates the custom headers of a route or subscription (the URL option `header`), and fills in their placeholders. A
// custom header must not replace one that the transport sets itself.

#include "http/own_headers.hpp"

#include <algorithm>
#include <array>

#include "common/http_text.hpp"
#include "core/internal/text.hpp"
#include "waybill/error.hpp"
#include "waybill/routing.hpp"

namespace waybill::transports {
namespace {

/// Checks a header's name and value by RFC 9110, sections 5.1 and 5.5.
bool is_header_line(std::string_view line) {
  const std::size_t colon = line.find(':');
  const auto is_control = [](char c) { return (static_cast<unsigned char>(c) < ' ' && c != '\t') || c == 127; };
  return colon != std::string_view::npos && is_header_name(line.substr(0, colon)) &&
         std::none_of(line.begin(), line.end(), is_control);
}

std::string header_name_of(std::string_view line) { return std::string{line.substr(0, line.find(':'))}; }

std::string lowercase_header_name_of(std::string_view line) {
  std::string name = header_name_of(line);
  for (char& c : name) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  return name;
}

/// Returns whether the line's header name matches one of the globs. Each glob, even the last, must be followed by a
/// blank. `_` is matched as `-`, because servers that follow CGI confuse the two.
bool header_name_matches_any(std::string_view globs, std::string_view line) {
  std::string name = lowercase_header_name_of(line);
  std::replace(name.begin(), name.end(), '_', '-');
  for (std::size_t end = 0; (end = globs.find(' ')) != std::string_view::npos; globs.remove_prefix(end + 1))
    if (glob_match(globs.substr(0, end), name)) return true;
  return false;
}

struct ReservedHeaders {
  std::string_view name_globs;
  const char* why;
};

constexpr auto kTransportSetHeaders = std::to_array<ReservedHeaders>({
    {"host ", "the URL's host"},
    {"content-length content-encoding transfer-encoding trailer ", "set by the body that is sent"},
    {"content-type ", "set by the options mode and content_type"},
    {"connection keep-alive upgrade te expect ", "about the connection, which the transport keeps"},
    {"proxy-* ", "for a proxy, whose login stands in the option proxy"},
    {"idempotency-key ", "the event's number, by which a receiver knows a repetition"},
    {"webhook-id webhook-timestamp webhook-signature waybill-origin-signature ", "a part of the signature"},
    {"traceparent tracestate ", "the event's trace"},
    {"waybill-origin ", "the name of the store that sends"},
});

/// Only a lower-case name in braces counts. Other braces are text, like those of a JSON value.
bool has_unknown_placeholder(std::string_view value) {
  for (std::size_t open = value.find('{'); open != std::string_view::npos; open = value.find('{', open + 1)) {
    const std::size_t close = value.find_first_not_of("abcdefghijklmnopqrstuvwxyz_.", open + 1);
    if (close < value.size() && value[close] == '}' && close > open + 1 && !placeholder_at(value.substr(open)))
      return true;
  }
  return false;
}

/// Returns why the header can't be added, or an empty string.
std::string invalid_header_reason(std::string_view line, const HttpOptions& options) {
  if (!is_header_line(line)) return "write each as 'Name: value', on one line and without control characters";
  if (std::string conflict = conflict_of_header(line); !conflict.empty()) return conflict + "; leave it out";
  const std::string name = header_name_of(line);
  const std::string_view value = line.substr(name.size() + 1);
  if (value.find_first_not_of(" \t") == std::string_view::npos) return name + " has no value";
  const auto same = [lower = lowercase_header_name_of(line)](const std::string& other) {
    return lowercase_header_name_of(other) == lower;
  };
  if (std::any_of(options.headers.begin(), options.headers.end(), same))
    return name + " is given twice; write its values in one, with commas between them";
  if (same("Authorization") && (!options.token.empty() || !options.target.user.empty()))
    return name + " is set by the " + (options.token.empty() ? "URL's user" : "bearer token") + "; leave one out";
  if (!has_unknown_placeholder(value)) return {};
  return name + " has a name in braces that is not one of" + placeholder_names();
}

void append_to_header(const Placeholder& /*placeholder*/, std::string_view value, std::string& line) {
  percent_encode(value, kInHeader, line);
}

}  // namespace

OwnHeaders::OwnHeaders(const HttpOptions& options) {
  for (std::string_view line : options.headers) {
    const std::string which = "further header " + std::to_string(lines_.size() + 1);
    if (!is_header_line(line)) throw ConfigError(which + " is not of the form 'Name: value'");
    // With a wrong Content-Length, the rest of a body would be read as the next request.
    if (lowercase_header_name_of(line) == "content-length") throw ConfigError(which + ": " + conflict_of_header(line));
    lines_.push_back({lowercase_header_name_of(line), NameTemplate(line, NameTemplate::OtherBraces::text)});
  }
  if (options.token.empty()) return;
  authorization_ = "Authorization: Bearer " + options.token;
  if (!is_header_line(authorization_)) throw ConfigError("the token holds what a header can't");
}

void OwnHeaders::fill(const Event& event, const StoreIdentity& store, std::vector<std::string>& lines) const {
  // libcurl leaves out a line whose value stays empty.
  for (const Line& line : lines_) lines.push_back(line.text.fill(event, store, append_to_header));
  if (!authorization_.empty()) lines.push_back(authorization_);
}

bool OwnHeaders::has(std::string_view name) const {
  if (size() == 0) return false;  // Each attribute of each event asks.
  const std::string wanted = lowercase_header_name_of(name);
  if (wanted == "authorization" && !authorization_.empty()) return true;
  return std::any_of(lines_.begin(), lines_.end(), [&](const Line& line) { return line.lowercase_name == wanted; });
}

bool OwnHeaders::is_fixed() const {
  return std::all_of(lines_.begin(), lines_.end(), [](const Line& line) { return line.text.is_fixed(); });
}

/// Returns whether CloudEvents' binary mode always sends this attribute, as the header `ce-NAME`.
bool is_fixed_attribute(std::string_view name) {
  constexpr std::array<std::string_view, 16> kFixed{
      "specversion",  "id",    "source",     "type",    "subject",     "time",        "aggregatetype", "aggregateid",
      "eventversion", "topic", "routingkey", "traceid", "eventsource", "traceparent", "tracestate",    "waybillorigin"};
  return std::find(kFixed.begin(), kFixed.end(), name) != kFixed.end();
}

std::string conflict_of_header(std::string_view line) {
  for (const ReservedHeaders& owned : kTransportSetHeaders)
    if (header_name_matches_any(owned.name_globs, line)) return header_name_of(line) + " is " + owned.why;
  const bool is_attribute =
      header_name_matches_any("ce-* ", line) && is_fixed_attribute(lowercase_header_name_of(line).substr(3));
  return is_attribute ? header_name_of(line) + " is an attribute of the event" : "";
}

void add_checked_headers(std::string_view lines, HttpOptions& options) {
  for (const std::string_view line : detail::split_at('\n', lines)) {
    if (const std::string fault = invalid_header_reason(line, options); !fault.empty())
      throw ConfigError("header: " + fault);
    options.headers.emplace_back(line);
  }
}

/// Refuses the headers that can make a server see another target, method or sender than the real one.
void require_confined_headers(const HttpOptions& options) {
  constexpr std::string_view kRedirecting =
      "forwarded x-forwarded-* x-real-ip x-original-* x-rewrite-url x-host x-http-method* x-method-override ";
  for (const std::string& line : options.headers)
    if (header_name_matches_any(kRedirecting, line))
      throw ConfigError("header: " + header_name_of(line) +
                        " can make a server take a request for another one than was allowed, so it is for routes of "
                        "the relay's own configuration only; leave it out");
}

}  // namespace waybill::transports
