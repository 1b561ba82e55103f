// Finds, creates and queries the durable JetStream consumer (the "group") that a URL names, and its stream.

#include "brokers/nats/nats_durable_consumer.hpp"

#include <algorithm>

#include "brokers/checkpoint_text.hpp"
#include "brokers/client_support.hpp"
#include "waybill/json.hpp"

namespace waybill::brokers {
namespace {

constexpr std::string_view kStreamInfoSubjectPrefix = "$JS.API.STREAM.INFO.";

std::vector<std::string> nats_json_strings(std::string_view array) {
  std::vector<std::string> texts;
  for (const std::string_view one : split_array(array.starts_with('[') ? array : "[]", SIZE_MAX))
    if (one.starts_with('"')) texts.push_back(json_unquote(one));
  return texts;
}

/// Returns whether every subject that `narrow` matches is matched by `wide`.
bool nats_filter_covers(std::string_view wide, std::string_view narrow) {
  while (!wide.empty() && !narrow.empty()) {
    const std::string_view ours = cut_word(wide, '.');
    const std::string_view theirs = cut_word(narrow, '.');
    if (ours == ">") return true;
    if (ours != theirs && (ours != "*" || theirs == ">")) return false;
  }
  return wide.empty() && narrow.empty();
}

}  // namespace

NatsDurableConsumer::NatsDurableConsumer(const Settings& settings, const Host& host)
    : settings_(settings), connection_(connect_nats(settings, host)), reply_inbox_(connection(), [](natsMsg* message) {
        return ApiReply{nats_request_number(message), std::string{nats_body(message)}};
      }) {
  jsOptions options;
  api_.jsOptions_Init(&options);
  options.Wait = ceil_milliseconds(settings.timeout);
  context_ =
      create_nats_object("no JetStream", api_.jsCtx_Destroy, api_.natsConnection_JetStream, connection(), &options);
  stream_ = find_stream();
}

/// Returns nullopt if the subject is forbidden. The server then sends an error in place of an answer.
std::optional<std::string> NatsDurableConsumer::request(const std::string& subject, const std::string& body) {
  require_nats_ok(api_.natsConnection_PublishRequestString(
      connection(), subject.c_str(), reply_inbox_.subject(++last_request_number_).c_str(), body.c_str()));
  for (const Countdown time{settings_.timeout}; !time.has_expired(); require_healthy_connection()) {
    for (ApiReply& answer : reply_inbox_.take(std::chrono::milliseconds{20}))
      if (answer.request_number == last_request_number_) return std::move(answer.body);
    if (nats_last_error(connection()).ends_with('"' + subject + '"')) return std::nullopt;
  }
  throw TransportError(timeout_text());
}

std::string NatsDurableConsumer::timeout_text() const {
  return "no answer within " + format_duration(settings_.timeout);
}

/// Throws if the connection is lost or the server has reported an error. A refusal of STREAM.INFO does not count,
/// because consuming does not need that permission.
void NatsDurableConsumer::require_healthy_connection() const {
  const std::string why = nats_last_error(connection());
  if (!why.empty() && why.find(kStreamInfoSubjectPrefix) == std::string::npos) throw TransportError(why);
  if (api_.natsConnection_IsClosed(connection())) throw TransportError("the connection is lost");
}

std::string NatsDurableConsumer::find_stream() {
  std::string question = R"({"subject":")";
  for (const char c : settings_.path) question.append(c == '"' || c == '\\' ? "\\" : "") += c;
  const std::string answer = request("$JS.API.STREAM.NAMES", question + R"("})").value_or("");
  require_healthy_connection();
  if (answer.empty()) throw TransportError("no JetStream: the server does not run it for this account");
  const std::vector<std::string> names = nats_json_strings(nats_json_member(answer, "streams"));
  if (names.size() == 1) return names[0];
  throw TransportError("subject '" + settings_.path +
                       "': " + (names.empty() ? "no stream has it" : "several streams have it"));
}

std::optional<NatsStreamInfo> NatsDurableConsumer::fetch_stream_info() {
  const auto answer =
      may_query_stream_info_ ? request(std::string{kStreamInfoSubjectPrefix} + stream_, "") : std::nullopt;
  may_query_stream_info_ = answer.has_value();
  if (!answer) return std::nullopt;
  const std::string_view created = nats_json_member(*answer, "created");
  if (!created.starts_with('"')) throw TransportError("stream '" + stream_ + "' is missing or not available");
  const std::string_view config = nats_json_member(*answer, "config");
  const std::string_view state = nats_json_member(*answer, "state");
  const std::vector<std::string> subjects = nats_json_strings(nats_json_member(config, "subjects"));
  // A stream with sources or a subject transform may hold other subjects than those that it lists.
  const bool has_only_those = !subjects.empty() && nats_json_member(config, "sources").empty() &&
                              nats_json_member(config, "subject_transform").empty();
  const auto is_wanted = [&](const std::string& subject) { return nats_filter_covers(settings_.path, subject); };
  const bool refuses_at_limit = nats_json_member(config, "discard_new_per_subject") == "true";
  return NatsStreamInfo{
      json_unquote(created),
      leading_number_or_zero(nats_json_member(state, "first_seq")),
      leading_number_or_zero(nats_json_member(state, "num_deleted")),
      nats_json_member(config, "retention") == R"("limits")",
      has_only_those && std::all_of(subjects.begin(), subjects.end(), is_wanted),
      leading_number_or_zero(nats_json_member(state, "last_seq")),
      leading_number_or_zero(nats_json_member(state, "num_subjects")),
      refuses_at_limit ? 0 : leading_number_or_zero(nats_json_member(config, "max_msgs_per_subject"))};
}

NatsStreamDetails NatsDurableConsumer::fetch_stream_details(std::uint64_t limit) {
  const std::string answer =
      request(std::string{kStreamInfoSubjectPrefix} + stream_, R"({"deleted_details":true,"subjects_filter":">"})")
          .value_or("");
  const std::string_view state = nats_json_member(answer, "state");
  NatsStreamDetails details{.first_sequence = leading_number_or_zero(nats_json_member(state, "first_seq"))};
  if (const std::string_view deleted = nats_json_member(state, "deleted"); deleted.starts_with('['))
    for (const std::string_view one : split_array(deleted, SIZE_MAX))
      details.deleted_sequences.push_back(leading_number_or_zero(detail::trim(one)));
  for (auto& [subject, count] : json_fields(nats_json_member(state, "subjects"), SIZE_MAX)) {
    if (leading_number_or_zero(detail::trim(count)) < limit) continue;
    if (nats_filter_covers(settings_.path, subject))
      details.own_full_subjects.insert(std::move(subject));
    else
      details.has_other_full_subject = true;
  }
  return details;
}

NatsDurableConsumer::Info NatsDurableConsumer::validated_consumer_info(natsStatus status, jsConsumerInfo* info) const {
  Info owned{info, api_.jsConsumerInfo_Destroy};
  if (status != NATS_OK) require_healthy_connection();
  if (status == NATS_TIMEOUT) throw TransportError(timeout_text());
  require_nats_ok(status, "group '" + name_ + "'");
  if (owned->Config == nullptr) throw TransportError("group '" + name_ + "' has no configuration");
  if (const char* filter = owned->Config->FilterSubject; filter != nullptr && *filter != 0 && filter != settings_.path)
    throw_filter_mismatch(filter);
  return owned;
}

void NatsDurableConsumer::throw_filter_mismatch(const std::string& filter) const {
  throw TransportError("group '" + name_ + "' reads the subject '" + filter + "'; name another group");
}

// Since version 2.10 a consumer may have a list `filter_subjects`. libnats does not know it, so it is read from
// the server's JSON.
void NatsDurableConsumer::require_matching_filter() {
  const std::string answer = request("$JS.API.CONSUMER.INFO." + stream_ + '.' + name_, "").value_or("");
  for (const std::string& filter :
       nats_json_strings(nats_json_member(nats_json_member(answer, "config"), "filter_subjects")))
    if (filter != settings_.path) throw_filter_mismatch(filter);
}

NatsDurableConsumer::Info NatsDurableConsumer::find() const {
  jsConsumerInfo* info = nullptr;
  const natsStatus status =
      api_.js_GetConsumerInfo(&info, context_.get(), stream_.c_str(), name_.c_str(), nullptr, nullptr);
  return status == NATS_NOT_FOUND ? Info{nullptr, api_.jsConsumerInfo_Destroy} : validated_consumer_info(status, info);
}

NatsDurableConsumer::Info NatsDurableConsumer::fetch_info() const {
  Info info = find();
  if (!info) throw TransportError("group '" + name_ + "' or its stream '" + stream_ + "' was deleted");
  return info;
}

/// Creates the group at the sequence number `start`, or for 0 at the stream's first message.
NatsDurableConsumer::Info NatsDurableConsumer::create(std::uint64_t start) const {
  jsConsumerConfig config;
  api_.jsConsumerConfig_Init(&config);
  config.Durable = name_.c_str();
  config.FilterSubject = settings_.path.c_str();
  config.DeliverPolicy = start == 0 ? js_DeliverAll : js_DeliverByStartSequence;
  config.OptStartSeq = start;
  config.AckPolicy = js_AckExplicit;
  config.AckWait = std::chrono::nanoseconds{std::chrono::seconds{3}}.count();
  jsConsumerInfo* info = nullptr;
  jsErrCode code{};
  const natsStatus status = api_.js_AddConsumer(&info, context_.get(), stream_.c_str(), &config, nullptr, &code);
  if (code == JSConsumerExistingActiveErr || code == JSConsumerNameExistErr)
    return fetch_info();  // Another was quicker.
  return validated_consumer_info(status, info);
}

}  // namespace waybill::brokers
