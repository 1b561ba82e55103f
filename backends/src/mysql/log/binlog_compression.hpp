#pragma once
// MariaDB compresses events and columns with zlib, and MySQL whole transactions with zstd. All throws StorageError
// `corrupt`, or ConfigError if the library is missing.

#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace waybill::mysql {

/// Takes the part of an event that log_bin_compress has compressed.
[[nodiscard]] std::string uncompressed_event(std::string_view part);
/// Takes a value of a COMPRESSED column.
[[nodiscard]] std::string uncompressed_column(std::string_view value);

/// Returns the events of a Transaction_payload one by one, so that the transaction need not fit into memory.
class TransactionPayload {
 public:
  /// The event's body must outlive this object.
  explicit TransactionPayload(std::string_view body);
  ~TransactionPayload();
  TransactionPayload(const TransactionPayload&) = delete;
  TransactionPayload& operator=(const TransactionPayload&) = delete;

  /// The event is valid until the next call. Returns nullopt at the end.
  [[nodiscard]] std::optional<std::string_view> next();

 private:
  /// Adds to the event until it has that size, and returns false if the payload ends before.
  bool fill(std::size_t size);

  std::string_view rest_;
  std::shared_ptr<void> stream_;  ///< The pointer is empty if the payload is not compressed.
  std::string event_;
};

}  // namespace waybill::mysql
