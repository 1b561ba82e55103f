// Writes the advice (the "cure") that comes with each problem in a health report.

#include <array>

#include "base/ascii.hpp"
#include "core/internal/error_marks.hpp"
#include "core/internal/quoting.hpp"
#include "core/internal/relay_list.hpp"
#include "waybill/health.hpp"

namespace waybill {
namespace {

using namespace error_marks;

// Advice for a destination's error, chosen by the error's text.
struct ErrorAdvice {
  // The advice fits an error that contains one of these, in any letter case.
  std::array<std::string_view, 6> keywords;
  std::string_view text;
};

/// The first entry that fits is used. The store keeps only an error's text, so errors are recognized by their words.
/// The named constants (error_marks.hpp) are phrases of Waybill's own messages, and the literals are phrases of
/// protocols, libraries and servers.
constexpr auto kErrorAdvice = std::to_array<ErrorAdvice>({
    {{kTheHandler, kAllHandlersHang, kHandlerServiceUnresponsive}, "see the log of the service that has the handlers"},
    {{kNoHandlerFor}, "give the service a handler for that type, or for * to ignore all other types"},
    {{kCannotStart}, "install the program, or correct its path and permissions for the relay's user"},
    {{kDestinationNotAllowed}, "add it to the relay's allowed destinations, or give it another URL"},
    {{kSubscribersAre}, "start the subscribers that its URL requires"},
    {{"oom command"}, "trim the streams that have been read, or raise Redis's maxmemory"},
    {{"wrongtype "}, "that key of Redis is not a stream: rename it, or put another name into the URL"},
    {{kHandlerHasNotReturned}, "find what blocks its handler and restart the program, or raise its lease"},
    {{"noperm "}, "allow its user that command and that key in Redis's ACL"},
    {{kNotThePrimary, "read only replica", kClusterRedirections}, "put the stream's primary into its URL"},
    {{kTooFewReplicasConfirmed}, "start the missing replicas, or lower replicas= in its URL"},
    {{kNoAwsCredentials}, "give the relay AWS credentials, or mend the source of them that the error names"},
    {{kNoSuchQueue, kInvalidAwsName}, "create it, or correct the region, account and name in its URL"},
    {{kKmsKeyUnusable}, "enable the key, and allow the relay kms:GenerateDataKey and kms:Decrypt on it"},
    {{kClockDiffersFromAws}, "set the clock of the relay's machine, as with NTP"},
    {{"http 3"}, "put the address that it redirects to into its URL"},
    {{"http 410"}, "if the receiver has retired this address, set another one, or else cancel the refused events"},
    {{"http 429", kThrottledByAws}, "the receiver asks for fewer requests: set a rate for it"},
    {{"http 5"}, "the service behind this address fails or is overloaded: see its log"},
    {{"http 407", kProxyRefuses, kProxyHasNoAddress, "the proxy", "unsupported proxy"},
     "check the proxy's address and credentials"},
    {{"http 401", "http 403", "authenticat", "authoriz", "access_refused", "password"},
     "check its credentials, and what they may do at the destination"},
    {{kHostHasNoAddress, "dns:", "resolve", "lookup", "not known"},
     "correct the host's name in its URL, or the relay's DNS"},
    {{"refused"}, "nothing listens there: start the destination, or correct host and port in its URL"},
    {{kUntrustedCertificate, kOwnCertificateUnusable, "certificate"},
     "renew the certificate, or name its authority with ca_file= in its URL"},
    {{kTlsFailed, kCaFileUnreadable, kResponseIsNotHttp, "tls ", "tls:", "is not http"},
     "check that the scheme and the port of its URL fit each other"},
    {{kNoWholeAnswer}, "the destination hangs or is slow: see its log, or raise timeout= in its URL"},
    {{kNoConnection, "timed out", "unreachable"}, "check that the host runs, and the network and firewall on the way"},
    {{kStandardOutput}, "check the program that reads the relay's output"},
});

/// Writes the cure of one problem. Its clauses are separated by `; `, and a caller may cut it there.
class AdviceWriter {
 public:
  AdviceWriter(const Problem& problem, const CommandSpelling& spell)
      : problem_(problem),
        command_spelling_(spell),
        destination_(problem.destination.value_or(DestinationHealth{})),
        destination_key_(shell_operand(destination_.key)),
        event_arguments_((destination_.is_subscription ? "--subscription " + destination_key_ + " " : "") +
                         shell_operand(problem.event_no)) {}

  [[nodiscard]] std::string advice_text() const {
    using enum Problem::Kind;
    switch (problem_.kind) {
      case no_relay:
        return "start `waybill relay`, unless one runs on a schedule";
      case relay_lost:
        return "see its log, and start it again";
      case relay_failing:
        return "see its log, and what `waybill doctor` says with that relay's own account; it keeps trying";
      case stalled:
        return "see the relay's log and its disk; restart it if it is frozen";
      case suspect:
        return advice_for_suspect_destination();
      case relay_conflict:
        return problem_.advice;
      case down:
        return advice_for_outage();
      case failing:
        return advice_for_failures();
      case paused:
        return resume_command() + " lets it deliver again";
      case dead:
        return advice_for_dead_events();
      case source_failing:
        return "do what the source says, or check its URL and its broker or database; it keeps trying";
      case source_lagging:
        return "messages come faster than they are stored: check the store's load, or add a consumer";
      case source_unread:
        return "start the relay or `waybill consume` that reads it; " +
               quoted_command_line("consume", "--forget " + shell_word(problem_.name)) + " if it is no longer in use";
      case blocked:
        return send_now_command() + " makes that event due now, `waybill cancel` gives it up; then the others follow";
      case stale_lease:
        return "another relay takes over when the lease has run out; a shorter --lease shortens such waits";
      case no_route:
        return "give the relay a route for them; " + quoted_command_line("list", "--status waiting --route none") +
               " shows them";
      case not_due:
        return problem_.event_no.empty() ? "" : send_now_command() + " makes it due now";
      case overdue:
        if (destination_.is_subscription)
          return quoted_command_line("list", "--status waiting --subscription " + destination_key_) +
                 " shows them, and `waybill show` says why";
        [[fallthrough]];
      case behind:
        return advice_for_waiting_event();
      case retention:
        return advice_for_retention();
      case rate:
        return "raise its rate if the destination can take more";
      case resting:
      case table:
      case lost:
      case in_progress:
      case partition:
      case queued:
        break;
    }
    return problem_.advice;
  }

 private:
  [[nodiscard]] std::string advice_for_failures() const {
    const std::string flag = destination_.is_subscription ? "--subscription " : "--route ";
    return std::string{cure_for(problem_.reason)} + "; then " +
           quoted_command_line("retry", "--status failed " + flag + destination_key_) + " tries the events at once";
  }

  [[nodiscard]] std::string quoted_command_line(std::string_view verb, const std::string& words) const {
    return "`" + (command_spelling_ ? command_spelling_(verb) : "waybill " + std::string{verb}) + " " + words + "`";
  }
  [[nodiscard]] std::string resume_command() const {
    return destination_.is_subscription ? quoted_command_line("subscriptions", "resume " + destination_key_)
                                        : quoted_command_line("resume", destination_key_);
  }
  /// Returns the command that makes the problem's event due now: `send` if it is scheduled for later, and `retry` if it
  /// has failed. A delivery that has not failed waits for its event's own due time, so `send` names no subscription.
  [[nodiscard]] std::string send_now_command() const {
    const bool is_scheduled = problem_.reason.empty() && (problem_.until || problem_.kind == Problem::Kind::not_due);
    return is_scheduled ? quoted_command_line("send", shell_operand(problem_.event_no))
                        : quoted_command_line("retry", event_arguments_);
  }

  [[nodiscard]] std::string advice_for_outage() const {
    const std::string cure{cure_for(problem_.reason)};
    if (destination_.paused) return cure + "; a probe that gets through resumes it, and so does " + resume_command();
    return cure + "; a running relay keeps trying, at once after " +
           quoted_command_line("try", (destination_.is_subscription ? "subscription:" : "") + destination_key_);
  }

  [[nodiscard]] std::string advice_for_suspect_destination() const {
    const std::string whose = (destination_.is_subscription ? "--subscription " : "--route ") + destination_key_;
    return std::string{cure_for(problem_.reason)} + "; the events may be at fault instead, and " +
           quoted_command_line("list", "--status failed " + whose) + " shows them";
  }

  [[nodiscard]] std::string advice_for_waiting_event() const {
    return problem_.event_no.empty()
               ? ""
               : quoted_command_line("show", shell_operand(problem_.event_no)) + " says why that event waits";
  }

  [[nodiscard]] std::string advice_for_retention() const {
    if (!problem_.reason.empty()) return "mend what the error names; maintenance keeps trying";
    return "start a relay that runs maintenance, or see the log of one that does; it may still be catching up";
  }

  [[nodiscard]] std::string advice_for_dead_events() const {
    if (!problem_.event_no.empty())
      return quoted_command_line("retry", event_arguments_) + " gives it a fresh start, `waybill cancel` gives it up";
    if (destination_.is_subscription)
      return quoted_command_line("list", "--status dead --group-by reason --subscription " + destination_key_) +
             " says why; then retry or cancel them";
    return quoted_command_line("list", "--status dead --group-by reason,destination") +
           " says why; then retry or cancel them";
  }

  const Problem& problem_;
  const CommandSpelling& command_spelling_;
  DestinationHealth destination_;
  std::string destination_key_;
  std::string event_arguments_;  ///< The arguments that name the problem's event at its destination.
};

}  // namespace

std::string cure_for(const Problem& problem, const CommandSpelling& spell) {
  return AdviceWriter(problem, spell).advice_text();
}

std::string_view cure_for(std::string_view error) {
  // The text after an HTTP status comes from the receiver and could match anything, so only the status is compared.
  const std::string reason =
      in_lower_case(error.starts_with("HTTP ") ? error.substr(0, error.find_first_of(" :", 5)) : error);
  for (const ErrorAdvice& cure : kErrorAdvice)
    for (const std::string_view keyword : cure.keywords)
      if (!keyword.empty() && reason.find(in_lower_case(keyword)) != std::string::npos) return cure.text;
  return "check that the destination runs, and see its log";
}

}  // namespace waybill
