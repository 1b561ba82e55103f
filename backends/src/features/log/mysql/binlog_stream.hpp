#pragma once
// Receives the events of a binary log, as a replica does.

#include <condition_variable>
#include <mutex>
#include <thread>

#include "features/log/mysql/binlog_position.hpp"
#include "mysql/mysql_connection.hpp"

namespace waybill::mysql {

/// A binlog dump whose next event can be awaited with a timeout. Both client libraries block until an event arrives,
/// and neither tells whether one is waiting in its buffers. So a thread of this class fetches the events, up to about
/// 256 KiB ahead. The methods are for one thread, and throw StorageError.
class BinlogStream {
 public:
  BinlogStream(const MysqlOptions& options, const BinlogPosition& start);
  ~BinlogStream();
  BinlogStream(const BinlogStream&) = delete;
  BinlogStream& operator=(const BinlogStream&) = delete;

  /// The event is valid until the next call. Returns nullopt if none has come within `wait`.
  [[nodiscard]] std::optional<std::string_view> next(Duration wait);

 private:
  class DumpRequest;
  void run_fetch_loop() noexcept;

  Connection connection_;
  int socket_{-1};  ///< The socket is a duplicate, since a library closes its own at an error.
  std::unique_ptr<DumpRequest> dump_;
  std::string consuming_buffer_;
  logs::ByteReader unread_events_{{}};  ///< The rest of consuming_buffer_.

  std::mutex mutex_;  ///< The mutex guards the members below.
  std::condition_variable buffer_changed_;
  std::string fetched_buffer_;  ///< Events, each behind its length.
  std::exception_ptr error_;
  bool is_stopped_{false};
  std::thread thread_;
};

}  // namespace waybill::mysql
