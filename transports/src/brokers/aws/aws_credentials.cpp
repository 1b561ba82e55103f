// Gets AWS credentials from the URL, a profile, the environment, STS (web identity) or a metadata service.
//
// fetch_credentials(), at the end, has the order in which they are tried. A metadata service is asked only if the URL's
// option `metadata` says so. The helpers throw ConfigError for every failure, even of the network. At startup that
// refuses the URL, whereas fetch_credentials() turns it into a TransportError, so that events wait.

#include "brokers/aws/aws_credentials.hpp"

#include <algorithm>
#include <array>
#include <filesystem>
#include <map>

#include "brokers/aws/aws_address.hpp"
#include "brokers/aws/aws_answer.hpp"
#include "brokers/aws/aws_request.hpp"
#include "brokers/client_support.hpp"
#include "core/internal/child_process.hpp"
#include "core/internal/error_marks.hpp"
#include "core/internal/text.hpp"
#include "core/internal/text_file.hpp"
#include "http/answer_text.hpp"
#include "http/http_client.hpp"

namespace waybill::brokers::aws {
namespace {

/// Trims a key or token, since one that was written with `echo` ends in a line feed. Throws if it has other control
/// characters or is not ASCII: a line feed in the middle would end the HTTP header that carries it.
std::string validated_header_value(std::string_view text, const std::string& source) {
  text = detail::trim(text);
  if (!std::ranges::all_of(text, [](char c) { return c >= ' ' && c <= '~'; }))
    throw ConfigError(source + " has a key or token that is not one line of ASCII");
  return std::string{text};
}

Credentials validated_credentials(Credentials credentials, const std::string& source) {
  for (std::string* part : {&credentials.key_id, &credentials.secret, &credentials.token})
    *part = validated_header_value(*part, source);
  if (credentials.key_id.empty() || credentials.secret.empty())
    throw ConfigError(source + " lacks the access key id or the secret access key");
  return credentials;
}

std::string token_from_file_in_variable(const char* name) {
  return validated_header_value(read_text_file(environment_variable(name), name), name);
}

std::string credentials_file_path(const Options& options) {
  const std::string& given = options.text("credentials_file");
  const std::string path =
      given.empty() ? environment_variable("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials") : given;
  return path.starts_with("~/") ? environment_variable("HOME") + path.substr(1) : path;
}

bool has_profile_option(const Options& options) {
  return !options.text("profile").empty() || !options.text("credentials_file").empty();
}

Credentials credentials_from_profile(const Options& options) {
  const std::string path = credentials_file_path(options);
  const std::string profile =
      options.text("profile").empty() ? environment_variable("AWS_PROFILE", "default") : options.text("profile");
  std::map<std::string, std::string> values;
  std::string section;
  for (const std::string& text : read_setting_lines(path, "credentials_file")) {
    std::string_view line = text;
    if (line.starts_with('[')) {
      section = detail::trim(detail::cut_word(line, ']').substr(1));
    } else if (section == profile || section == "profile " + profile) {
      const std::string name = detail::folded(detail::cut_word(line, '='));
      values[name] = line;
    }
  }
  const std::string source = "the profile '" + profile + "' in '" + path + "'";
  if (values.empty()) throw ConfigError(source + " is missing");
  for (const char* name : {"role_arn", "credential_process", "sso_session", "sso_start_url"})
    if (values.contains(name))
      throw ConfigError(source + " has " + name + ", but Waybill reads only access keys there");
  return validated_credentials(
      {values["aws_access_key_id"], values["aws_secret_access_key"], values["aws_session_token"]}, source);
}

/// A service that hands out temporary credentials.
struct CredentialService {
  std::string name;
  Countdown deadline;
  bool bypasses_proxy{false};  ///< A proxy would reach its own metadata service, so none is used.

  /// Returns the body of a successful answer. `secret` is the one that the request carries, which is masked if an error
  /// answer quotes it.
  [[nodiscard]] std::string send_request(const char* method, transports::Request request,
                                         std::string_view secret) const {
    HttpOptions options;
    options.method = method;
    options.concurrency = 1;
    options.connect_timeout = deadline.left();
    options.ca_file = environment_variable("AWS_CA_BUNDLE");
    // The client uses no proxy while it has an address filter, so it gets one that refuses nothing.
    if (bypasses_proxy) options.refuse_address = [](std::string_view) { return std::string{}; };
    transports::HttpClient client(options);
    request.wants_body = true;
    client.start(0, std::move(request), std::chrono::milliseconds{std::max(1, ceil_milliseconds(deadline.left()))});
    const std::optional<transports::Ended> ended = client.next();
    if (!ended) throw ConfigError(name + ": interrupted");
    if (ended->kind != transports::Ended::Kind::answered) throw ConfigError(name + ": " + ended->reason);
    if (ended->status == 200) return ended->body;
    const AwsError refusal = parse_error_response(ended->status, ended->body);
    transports::MaskedAnswer answer(refusal.code + " " + refusal.message, false);
    answer.hide_secret(secret);
    throw ConfigError(name + " answered " + answer.shown());
  }

  /// Reads temporary credentials, whose session token is in the field `token_field`. They are renewed by the middle of
  /// their life, which leaves time for an outage of the issuer.
  [[nodiscard]] Credentials parse_credentials(std::string_view answer, const std::string& token_field) const {
    Credentials found{response_field(answer, "AccessKeyId"), response_field(answer, "SecretAccessKey"),
                      response_field(answer, token_field)};
    if (const std::optional<Timestamp> end = parse_time(response_field(answer, "Expiration")))
      found.renew_after =
          std::clamp<Duration>((*end - SystemClock{}.now()) / 2, std::chrono::seconds{1}, std::chrono::minutes{15});
    return validated_credentials(std::move(found), "the answer of " + name);
  }
};

Credentials credentials_from_web_identity(const std::string& region, Duration timeout) {
  if (environment_variable("AWS_ROLE_ARN").empty()) throw ConfigError("AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN");
  const std::string token = token_from_file_in_variable("AWS_WEB_IDENTITY_TOKEN_FILE");
  std::string form = "Action=AssumeRoleWithWebIdentity&Version=2011-06-15";
  append_form_field(form, "RoleArn", environment_variable("AWS_ROLE_ARN"));
  append_form_field(form, "RoleSessionName", environment_variable("AWS_ROLE_SESSION_NAME", "waybill"));
  append_form_field(form, "WebIdentityToken", token);
  const std::string url = environment_variable(
      "AWS_ENDPOINT_URL_STS", environment_variable("AWS_ENDPOINT_URL", "https://" + regional_host("sts", region)));
  const CredentialService sts{"STS", Countdown{timeout}};
  return sts.parse_credentials(sts.send_request("POST", {url, {kFormContentTypeHeader}, form}, token), "SessionToken");
}

Credentials credentials_from_container(Duration timeout) {
  const std::string path = environment_variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
  const std::string url = path.starts_with('/') ? "http://169.254.170.2" + path
                                                : environment_variable("AWS_CONTAINER_CREDENTIALS_FULL_URI");
  if (url.empty()) throw ConfigError("metadata=container needs AWS_CONTAINER_CREDENTIALS_RELATIVE_URI or _FULL_URI");
  const std::string token =
      environment_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE").empty()
          ? validated_header_value(environment_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN"), "the environment")
          : token_from_file_in_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
  transports::Request request{url, {}, {}};
  if (!token.empty()) request.headers.push_back("Authorization: " + token);
  const CredentialService agent{"the container's metadata service", Countdown{timeout}, true};
  return agent.parse_credentials(agent.send_request("GET", std::move(request), token), "Token");
}

/// Speaks IMDSv2.
Credentials credentials_from_instance(Duration timeout) {
  if (detail::folded(environment_variable("AWS_EC2_METADATA_DISABLED")) == "true")
    throw ConfigError("AWS_EC2_METADATA_DISABLED forbids metadata=instance");
  const std::string server{
      detail::trim(environment_variable("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://169.254.169.254"), "/")};
  const CredentialService imds{"the instance's metadata service", Countdown{timeout}, true};
  const std::string token = validated_header_value(
      imds.send_request("PUT", {server + "/latest/api/token", {"X-aws-ec2-metadata-token-ttl-seconds: 600"}, {}}, {}),
      imds.name);
  transports::Request request{
      server + "/latest/meta-data/iam/security-credentials/", {"X-aws-ec2-metadata-token: " + token}, {}};
  const std::string role = validated_header_value(imds.send_request("GET", request, token), imds.name);
  request.url += role;
  return imds.parse_credentials(imds.send_request("GET", std::move(request), token), "Token");
}

}  // namespace

void check_credential_options(const Settings& settings) {
  const Options& options = settings.options;
  if (options.given("password_command"))
    throw ConfigError("AWS has no login at which a password_command could run again; use credentials_file");
  if (settings.user.empty() != settings.password.empty())
    throw ConfigError("an access key in the URL needs both parts: its id as the user, and its secret in password_file");
  if (std::ranges::count(
          std::array{!settings.user.empty(), has_profile_option(options), options.text("metadata") != "no"}, true) > 1)
    throw ConfigError("name only one source of credentials: a user, a profile or metadata");
  if (has_profile_option(options)) (void)credentials_from_profile(options);
  if (options.text("metadata") == "container") detail::withhold_from_programs("AWS_CONTAINER_AUTHORIZATION_TOKEN");
  if (settings.user.empty() && !has_profile_option(options) && !options.given("metadata"))
    for (const char* variable : {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"})
      detail::withhold_from_programs(variable);
}

Credentials fetch_credentials(const Settings& settings, const std::string& region, Duration timeout) try {
  const Options& options = settings.options;
  if (!settings.user.empty()) return validated_credentials({settings.user, settings.password}, "the URL");
  if (has_profile_option(options)) return credentials_from_profile(options);
  if (options.text("metadata") == "container") return credentials_from_container(timeout);
  if (options.text("metadata") == "instance") return credentials_from_instance(timeout);
  if (const std::string key_id = environment_variable("AWS_ACCESS_KEY_ID"); !key_id.empty())
    return validated_credentials(
        {key_id, environment_variable("AWS_SECRET_ACCESS_KEY"), environment_variable("AWS_SESSION_TOKEN")},
        "the environment");
  if (!environment_variable("AWS_WEB_IDENTITY_TOKEN_FILE").empty())
    return credentials_from_web_identity(region, timeout);
  if (std::error_code ignored; std::filesystem::exists(credentials_file_path(options), ignored))
    return credentials_from_profile(options);
  throw ConfigError(
      "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add credentials_file=FILE, metadata=container (ECS, EKS Pod "
      "Identity) or metadata=instance (EC2) to the URL");
} catch (const ConfigError& error) {
  throw TransportError(std::string{error_marks::kNoAwsCredentials} + ": " + error.what());
}

}  // namespace waybill::brokers::aws
