// The producer for Amazon SQS and SNS. It groups messages into batch requests of up to ten entries.
//
// send() only adds a message to an unsent batch for its queue or topic. collect() starts the HTTP requests and turns
// their answers into one receipt for each message. An entry's id in a request is the message's tag.

#include "brokers/aws/aws_producer.hpp"

#include <algorithm>
#include <deque>
#include <map>

#include "brokers/aws/aws_answer.hpp"
#include "brokers/aws/aws_request.hpp"
#include "brokers/client_support.hpp"
#include "http/answer_text.hpp"
#include "http/http_client.hpp"

namespace waybill::brokers::aws {
namespace {

constexpr std::size_t kMaxEntriesPerBatch = 10;
/// A topic takes this much in one request by default. A larger message goes alone, and AWS decides on it.
constexpr std::size_t kMaxAwsBatchBytes = std::size_t{256} << 10U;
/// No queue or topic can be set to take more.
constexpr std::size_t kMaxAwsMessageBytes = std::size_t{1} << 20U;

HttpOptions http_options_of(const Settings& settings) {
  HttpOptions options;
  options.connect_timeout = settings.connect_timeout;
  options.verify = settings.tls.verify;
  options.ca_file = settings.tls.ca_file.empty() ? environment_variable("AWS_CA_BUNDLE") : settings.tls.ca_file;
  options.client_cert_file = settings.tls.cert_file;
  options.client_key_file = settings.tls.key_file;
  return options;
}

/// Sends batch requests, several at once. Thread-compatible.
/// It does not offer keeps_order_behind(): AWS may refuse one entry of a FIFO group and still store the next.
class BatchProducer final : public IProducer {
 public:
  BatchProducer(Service service, const Settings& settings)
      : settings_(settings),
        address_(address_of(service, settings)),
        writer_(settings.options),
        credentials_(fetch_credentials(settings, address_.region, settings.connect_timeout)),
        http_options_(http_options_of(settings)) {
    const std::string why =
        transports::HttpClient(http_options_).try_connection(address_.base_url, settings.connect_timeout);
    if (!why.empty()) throw TransportError(why);
  }

  void send(std::size_t tag, const Message& message) override {
    if (std::string fault = invalid_name_reason(address_.service, message.topic); !fault.empty())
      return receipts_.push_back({tag, Receipt::Kind::no_topic, std::move(fault)});
    BatchEntry entry = writer_.write(tag, message);
    const std::size_t bytes = entry.bytes();
    if (bytes > kMaxAwsMessageBytes)
      return receipts_.push_back(
          {tag, Receipt::Kind::rejected,
           "the message is too large: " + std::to_string(bytes) + " bytes with its attributes, and AWS takes 1 MiB"});
    const auto open = std::ranges::find_if(unsent_batches_, [&](const Batch& one) {
      return one.entries.size() < kMaxEntriesPerBatch && one.bytes + bytes <= kMaxAwsBatchBytes &&
             one.path == message.topic;
    });
    Batch& batch = open != unsent_batches_.end() ? *open : unsent_batches_.emplace_back(Batch{message.topic});
    batch.bytes += bytes;
    batch.entries.push_back(std::move(entry));
  }

  void collect(Duration wait, std::vector<Receipt>& receipts) override {
    while (connection_error_.empty() && !unsent_batches_.empty() && in_flight_.size() < http_options_.concurrency)
      start_request();
    while (!http_.idle()) {
      const std::optional<transports::Ended> ended = http_.next(receipts_.empty() ? wait : Duration{0});
      if (!ended) break;
      handle_batch_response(*ended, in_flight_.extract(ended->tag).mapped());
    }
    receipts.insert(receipts.end(), receipts_.begin(), receipts_.end());
    receipts_.clear();
    // Throw only when the other requests have ended. Giving them up would send their messages twice.
    if (!connection_error_.empty() && in_flight_.empty()) throw TransportError(connection_error_);
  }

  [[nodiscard]] detail::SendQueue send_queue() const override { return http_.send_queue(); }
  [[nodiscard]] std::string trouble() const override { return connection_error_; }

 private:
  struct Batch {
    std::string path;  ///< `ACCOUNT/NAME` of the queue or topic.
    std::vector<BatchEntry> entries{};
    std::size_t bytes{0};
    Credentials signed_with{};  ///< Kept to mask them in an error answer, even after a renewal.
  };

  /// If this fails, the old credentials serve until AWS refuses them. The next producer then reports the failure.
  void renew_credentials() {
    try {
      credentials_ =
          fetch_credentials(settings_, address_.region, std::min(settings_.connect_timeout, settings_.timeout / 2));
      next_credential_renewal_ = Countdown{credentials_.renew_after};
    } catch (const TransportError&) {
      next_credential_renewal_ = Countdown{kCredentialsRecheckInterval};
    }
  }

  void start_request() {
    if (next_credential_renewal_.has_expired()) renew_credentials();
    Batch& batch = in_flight_.emplace(++last_request_number_, std::move(unsent_batches_.front())).first->second;
    unsent_batches_.pop_front();
    batch.signed_with = credentials_;
    http_.start(last_request_number_, batch_request(address_, batch.path, batch.entries, credentials_),
                std::chrono::milliseconds{ceil_milliseconds(settings_.connect_timeout + settings_.timeout)});
  }

  void handle_batch_response(const transports::Ended& ended, const Batch& batch) {
    if (ended.kind != transports::Ended::Kind::answered) {
      connection_error_ = ended.reason;
      return;
    }
    if (ended.status != 200) return fail_entries(batch, batch.entries, parse_error_response(ended.status, ended.body));
    const auto results = parse_batch_results(ended.body);
    for (const BatchEntry& entry : batch.entries) {
      const auto found = results.find(std::to_string(entry.tag));
      if (found == results.end())
        fail_entries(batch, {&entry, 1}, {"HTTP 200", "the answer does not confirm the message"});
      else if (found->second)
        fail_entries(batch, {&entry, 1}, *found->second);
      else
        receipts_.push_back({entry.tag});
    }
  }

  void fail_entries(const Batch& batch, std::span<const BatchEntry> entries, const AwsError& refusal) {
    transports::MaskedAnswer answer(refusal.code + (refusal.message.empty() ? "" : ": " + refusal.message), false);
    answer.hide_secret(batch.signed_with.secret);
    answer.hide_secret(batch.signed_with.token);  // AWS quotes the request's headers when a signature is wrong.
    for (const BatchEntry& entry : entries) answer.hide_body(entry.body);
    const ErrorClassification meaning = classify_aws_error(refusal);
    const std::string reason = batch.path + ": " + std::string{meaning.summary} + " (" + answer.shown() + ")";
    if (meaning.kind == Receipt::Kind::no_broker) {
      connection_error_ = reason;
      return;
    }
    for (const BatchEntry& entry : entries) receipts_.push_back({entry.tag, meaning.kind, reason});
    if (meaning.kind == Receipt::Kind::no_topic) return_unsent_batches_for(batch.path);
  }

  /// Gives the unsent messages for this queue or topic back to the caller, since it has just refused or throttled a
  /// request. They have not failed themselves, so they use up none of their immediate resends.
  void return_unsent_batches_for(const std::string& path) {
    for (const Batch& batch : unsent_batches_)
      if (batch.path == path)
        for (const BatchEntry& entry : batch.entries) receipts_.push_back({entry.tag, Receipt::Kind::again});
    std::erase_if(unsent_batches_, [&](const Batch& batch) { return batch.path == path; });
  }

  const Settings& settings_;
  Address address_;
  BatchEntryWriter writer_;
  Credentials credentials_;
  Countdown next_credential_renewal_{credentials_.renew_after};
  HttpOptions http_options_;
  transports::HttpClient http_{http_options_};
  std::deque<Batch> unsent_batches_;
  std::map<std::size_t, Batch> in_flight_;  ///< The key is the request's number.
  std::size_t last_request_number_{0};
  std::vector<Receipt> receipts_;
  std::string connection_error_;  ///< Once it is set, no request begins.
};

}  // namespace

std::unique_ptr<IProducer> connect_producer(Service service, const Settings& settings) {
  return std::make_unique<BatchProducer>(service, settings);
}

}  // namespace waybill::brokers::aws
