// Implements BinlogStream, which receives the events of a MySQL or MariaDB binary log as a replica does. A thread
// fetches them into a buffer, from which the reader takes them.
//
// DumpRequest asks for the log and fetches its packets. It has two versions: the first for MariaDB's Connector/C, and
// the second for Oracle's client library. Either library may be connected to either server.

#include "features/log/mysql/binlog_stream.hpp"

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <random>

#include "core/internal/threads.hpp"

#ifdef MARIADB_PACKAGE_VERSION
#include <mariadb_rpl.h>
#endif

namespace waybill::mysql {
namespace {

constexpr std::size_t kMaxPrefetchedBytes = std::size_t{256} << 10U;
constexpr unsigned kLostConnectionErrno = 2013;

/// A server drops the older of two readers with the same id, so the id is random. It is never 0, for which the server
/// would end the dump at the end of the log.
unsigned random_server_id() { return std::random_device{}() | 0x80000000U; }

}  // namespace

#ifdef MARIADB_PACKAGE_VERSION

/// Connector/C knows nothing of MySQL's GTIDs, so that command is built here. Packets are read directly, because
/// mariadb_rpl_fetch() fails on MySQL's compressed transactions.
class BinlogStream::DumpRequest {
 public:
  DumpRequest(MYSQL* mysql, const std::string& file, std::uint32_t offset, const std::string& gtids) : mysql_(mysql) {
    gtids.empty() ? request_dump_by_file(file, offset) : request_dump_by_gtids(gtids);
  }

  std::string_view fetch() {
    const unsigned long size = mysql_net_read_packet(mysql_);
    if (size == packet_error) throw_last_error(mysql_, "read the binary log");
    return {reinterpret_cast<const char*>(mysql_->net.read_pos), size};
  }

 private:
  void request_dump_by_file(const std::string& file, std::uint32_t offset) {
    const std::unique_ptr<MARIADB_RPL, decltype(&mariadb_rpl_close)> request(mariadb_rpl_init(mysql_),
                                                                             mariadb_rpl_close);
    if (!request) throw_last_error(mysql_, "ask for the binary log");
    if (!file.empty()) mariadb_rpl_optionsv(request.get(), MARIADB_RPL_FILENAME, file.c_str(), file.size());
    mariadb_rpl_optionsv(request.get(), MARIADB_RPL_START, static_cast<unsigned long>(offset));
    mariadb_rpl_optionsv(request.get(), MARIADB_RPL_SERVER_ID, random_server_id());
    if (mariadb_rpl_open(request.get()) != 0) throw_last_error(mysql_, "ask for the binary log");
  }

  // Sends COM_BINLOG_DUMP_GTID: two bytes of flags, the reader's server id, the length 0 of a file name, the offset 4
  // in eight bytes, and the encoded set behind its length.
  void request_dump_by_gtids(const std::string& gtids) {
    constexpr int kDumpByGtids = 30;
    std::string command(2, '\0');
    for (const std::uint64_t number : {std::uint64_t{random_server_id()}, std::uint64_t{0}, std::uint64_t{4},
                                       std::uint64_t{0}, std::uint64_t{gtids.size()}})
      logs::append_little_endian(command, number, 4);
    command += gtids;
    if (mysql_->methods->db_command(mysql_, static_cast<enum_server_command>(kDumpByGtids), command.data(),
                                    command.size(), 1, nullptr) != 0)
      throw_last_error(mysql_, "ask for the binary log");
  }

  MYSQL* mysql_;
};

#else

class BinlogStream::DumpRequest {
 public:
  DumpRequest(MYSQL* mysql, const std::string& file, std::uint32_t offset, std::string gtids) : mysql_(mysql) {
    request_.file_name = file.c_str();
    request_.file_name_length = file.size();
    request_.start_position = offset;
    request_.server_id = random_server_id();
    request_.flags = gtids.empty() ? 0 : MYSQL_RPL_GTID;
    request_.gtid_set_arg = gtids.data();
    request_.gtid_set_encoded_size = gtids.size();
    if (mysql_binlog_open(mysql_, &request_) != 0) throw_last_error(mysql_, "ask for the binary log");
  }

  std::string_view fetch() {
    if (mysql_binlog_fetch(mysql_, &request_) != 0) throw_last_error(mysql_, "read the binary log");
    return {reinterpret_cast<const char*>(request_.buffer), request_.size};
  }

 private:
  MYSQL* mysql_;
  MYSQL_RPL request_{};
};

#endif

// A replica announces its wishes in user variables. With the checksum setting NONE, only the events after a file's
// format description have a checksum. The heartbeat period is in nanoseconds, and capability 4 makes MariaDB send its
// GTID events. net_write_timeout is raised because a slow destination can keep the source from reading for longer than
// the server waits by default.
//
// MariaDB takes the GTIDs to start from in the variable @slave_connect_state, and MySQL in the dump command.
BinlogStream::BinlogStream(const MysqlOptions& options, const BinlogPosition& start) : connection_(options) {
  const std::string period =
      std::to_string(std::min<Duration>(options.timeout / 4, std::chrono::seconds{1}).count() * 1000);
  connection_.execute(
      "SET @master_binlog_checksum = 'NONE', @source_binlog_checksum = 'NONE', @master_heartbeat_period = " + period +
      ", @source_heartbeat_period = " + period + ", @mariadb_slave_capability = 4, net_write_timeout = 3600");
  const bool by_state = start.has_gtids && is_mariadb(connection_.handle());
  if (by_state) connection_.execute("SET @slave_connect_state = " + backends::enclosed(start.gtids.text(), '\''));
  dump_ = start.has_gtids
              ? std::make_unique<DumpRequest>(connection_.handle(), "", 4, by_state ? "" : start.gtids.encoded())
              : std::make_unique<DumpRequest>(connection_.handle(), start.file, start.offset, "");
  socket_ = ::fcntl(connection_.handle()->net.fd, F_DUPFD_CLOEXEC, 0);
  thread_ = detail::start_thread([this] { run_fetch_loop(); });
}

BinlogStream::~BinlogStream() {
  std::unique_lock lock(mutex_);
  is_stopped_ = true;
  lock.unlock();
  buffer_changed_.notify_all();
  (void)::shutdown(socket_, SHUT_RD);
  thread_.join();
  (void)::close(socket_);
}

// A packet with an event begins with a zero byte. Each event is appended to fetched_buffer_ behind its length. next()
// swaps that buffer with its own when it has used that up, so it takes the mutex once for many events.
void BinlogStream::run_fetch_loop() noexcept {
  (void)mysql_thread_init();
  try {
    for (;;) {
      const std::string_view packet = dump_->fetch();
      if (!packet.starts_with('\0'))
        throw_error(kLostConnectionErrno, "read the binary log", "the server has ended it");
      std::unique_lock lock(mutex_);
      buffer_changed_.wait(lock, [this] { return is_stopped_ || fetched_buffer_.size() < kMaxPrefetchedBytes; });
      if (is_stopped_) break;
      const bool is_first = fetched_buffer_.empty();
      logs::append_little_endian(fetched_buffer_, packet.size() - 1, 4);
      fetched_buffer_ += packet.substr(1);
      lock.unlock();
      if (is_first) buffer_changed_.notify_all();
    }
  } catch (...) {
    const std::lock_guard lock(mutex_);
    error_ = std::current_exception();
    buffer_changed_.notify_all();
  }
  mysql_thread_end();
}

std::optional<std::string_view> BinlogStream::next(Duration wait) {
  if (unread_events_.empty()) {
    consuming_buffer_.clear();
    if (consuming_buffer_.capacity() > 8 * kMaxPrefetchedBytes) consuming_buffer_.shrink_to_fit();
    std::unique_lock lock(mutex_);
    if (wait > Duration{0}) buffer_changed_.wait_for(lock, wait, [this] { return !fetched_buffer_.empty() || error_; });
    if (fetched_buffer_.empty() && error_) std::rethrow_exception(error_);
    if (fetched_buffer_.empty()) return std::nullopt;
    consuming_buffer_.swap(fetched_buffer_);
    lock.unlock();
    buffer_changed_.notify_all();
    unread_events_ = logs::ByteReader(consuming_buffer_);
  }
  return unread_events_.bytes(unread_events_.little_endian(4));
}

}  // namespace waybill::mysql
