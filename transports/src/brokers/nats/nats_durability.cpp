// Checks the settings of JetStream's streams for ways to lose a confirmed message, for `setup` and `doctor`.

#include <algorithm>

#include "brokers/client_support.hpp"
#include "brokers/durability.hpp"
#include "brokers/nats/nats_inbox.hpp"
#include "core/internal/text.hpp"
#include "waybill/json.hpp"

namespace waybill::brokers {
namespace {

struct NatsStreamLister {
  NatsStreamLister(const Settings& settings, const Host& host) : connection(connect_nats(settings, host)) {}

  /// The answer is empty if nobody serves JetStream's API.
  [[nodiscard]] std::string list_streams(Duration timeout) {
    require_nats_ok(libnats().natsConnection_PublishRequestString(connection.get(), "$JS.API.STREAM.LIST",
                                                                  reply_inbox.subject(1).c_str(), ""));
    for (const Countdown time{timeout}; !time.has_expired();) {
      if (std::vector<std::string> all = reply_inbox.take(std::chrono::milliseconds{20}); !all.empty())
        return all.front();
      if (const std::string why = nats_last_error(connection.get()); !why.empty()) throw TransportError(why);
    }
    throw TransportError("JetStream does not list its streams within " + format_duration(timeout));
  }

  NatsOwned<natsConnection> connection;
  NatsReplyInbox<std::string> reply_inbox{connection.get(),
                                          [](natsMsg* message) { return std::string{nats_body(message)}; }};
};

std::vector<std::string_view> nats_json_elements(std::string_view array) {
  return split_array(array.starts_with('[') ? array : "[]", SIZE_MAX);
}

/// Returns whether a stream's subject may match what the address becomes. A placeholder can stand for several tokens.
bool nats_subject_may_match(std::string_view subject, std::string_view address) {
  while (!subject.empty() && !address.empty()) {
    const std::string_view theirs = detail::cut_word(subject, '.');
    const std::string_view ours = detail::cut_word(address, '.');
    const std::size_t brace = ours.find('{');
    if (theirs == ">") return true;
    if (brace != std::string_view::npos)
      return theirs == "*" || (theirs.starts_with(ours.substr(0, brace)) && !theirs.starts_with('$'));
    if (theirs != "*" && theirs != ours) return false;
  }
  return subject.empty() && address.empty();
}

void examine_nats_stream(std::string_view config, DurabilityReport& report) {
  const auto has = [&](const char* name, std::string_view value) { return nats_json_member(config, name) == value; };
  const auto limits = [&](const char* name) {
    return detail::parse_number<std::int64_t>(nats_json_member(config, name)).value_or(0) > 0;
  };
  const std::string stream = "stream " + std::string{nats_json_member(config, "name")};
  if (has("storage", R"("memory")"))
    report.warn(stream + " has memory storage, so a restart loses its messages", "create it with file storage");
  if (has("discard", R"("old")") && (limits("max_msgs") || limits("max_bytes")))
    report.warn(stream + " has discard old, so at its limit it deletes messages, read or not",
                "set discard new; events then wait while it is full");
  if (limits("max_msgs_per_subject") && !has("discard_new_per_subject", "true"))
    report.warn(stream + " has max_msgs_per_subject, so it deletes a subject's older messages, read or not",
                "remove that limit, or set discard new with discard_new_per_subject");
  if (has("retention", R"("interest")"))
    report.warn(stream + " has interest retention, so it confirms and drops a message for which no consumer exists",
                "use limits retention, or create the consumers first");
}

}  // namespace

void check_nats_durability(const Settings& settings, DurabilityReport& report) {
  const std::string answer =
      connect_to_any_host<NatsStreamLister, NatsStreamLister>(settings)->list_streams(settings.timeout);
  if (answer.empty() || !nats_json_member(answer, "error").empty())
    return report.warn("JetStream does not run for this account, so no event can be confirmed", "enable JetStream");
  const std::vector<std::string_view> streams = nats_json_elements(nats_json_member(answer, "streams"));
  const auto is_ours = [&](std::string_view subject) {
    return subject.starts_with('"') && nats_subject_may_match(json_unquote(subject), settings.path);
  };
  bool has_stream = false;
  for (const std::string_view stream : streams) {
    const std::string_view config = nats_json_member(stream, "config");
    if (std::ranges::none_of(nats_json_elements(nats_json_member(config, "subjects")), is_ours)) continue;
    has_stream = true;
    examine_nats_stream(config, report);
  }
  if (detail::parse_number<std::size_t>(nats_json_member(answer, "total")) > streams.size())
    report.note("only its first " + std::to_string(streams.size()) + " streams were examined");
  else if (!has_stream)
    report.note("no stream takes the URL's subject yet, so none was examined");
}

}  // namespace waybill::brokers
