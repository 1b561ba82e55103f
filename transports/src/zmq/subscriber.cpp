#include "waybill/transports/subscriber.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <utility>

#include "waybill/error.hpp"
#include "zmq/ack_subscriber.hpp"
#include "zmq/pub_subscriber.hpp"
#include "zmq/wire.hpp"

namespace waybill {
namespace {

constexpr std::size_t kMostTopics = 100;
constexpr std::chrono::milliseconds kLook{200};  ///< how soon stop() is noticed

[[nodiscard]] bool sync_to_disk(const std::filesystem::path& path) {
  const int file = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  const bool is_synced = ::fsync(file) == 0;
  ::close(file);
  return is_synced;
}

Bookmark read_state(const std::string& path) {
  std::string line;
  std::getline(std::ifstream(path), line);
  const auto bookmark = parse_bookmark(line);
  if (!bookmark) throw ConfigError("'" + path + "' holds no position of a subscriber; remove it to begin anew");
  return *bookmark;
}

/// A kill or a power cut leaves the old bookmark or the new one, never half of it.
void write_state(const std::string& path, const Bookmark& bookmark) {
  const std::string fresh = path + ".new";
  std::ofstream out(fresh);
  out << to_string(bookmark) << "\n";
  out.close();
  if (!out || !sync_to_disk(fresh)) throw std::runtime_error("can't write '" + fresh + "'");
  std::filesystem::rename(fresh, path);
  (void)sync_to_disk(std::filesystem::absolute(path).parent_path());  // A folder need not be readable.
}

}  // namespace

std::string to_string(const Bookmark& bookmark) { return bookmark.epoch + " " + to_string(bookmark.position); }

std::optional<Bookmark> parse_bookmark(std::string_view text) {
  const std::size_t blank = text.find(' ');
  if (blank == std::string_view::npos) return std::nullopt;
  const auto position = parse_position(text.substr(blank + 1));
  if (!position) return std::nullopt;
  return Bookmark{std::string(text.substr(0, blank)), *position};
}

std::string to_cloudevent(const ReceivedEvent& event) {
  return transports::join_cloudevent(event.attributes, event.payload);
}

void Subscriber::rewind(Timestamp) {
  throw ConfigError("only a subscriber of zmq+pub can rewind; for zmq+ack, use `waybill send --again`");
}

void Subscriber::run() {
  while (!stopped()) poll(kLook);
}

std::unique_ptr<Subscriber> make_subscriber(std::string_view url, SubscriberOptions options,
                                            SubscriberCallbacks callbacks) {
  transports::SubscriberUrl parsed = transports::parse_subscriber_url(url);
  if (!callbacks.event) throw ConfigError("a subscriber needs a function that takes the events");
  if (options.topics.size() > kMostTopics) throw ConfigError("a subscriber takes at most 100 topic prefixes");
  if (!options.state_file.empty()) {
    if (std::filesystem::exists(options.state_file)) options.bookmark = read_state(options.state_file);
    callbacks.progress = [path = options.state_file, own = std::move(callbacks.progress)](const Bookmark& bookmark) {
      if (own) own(bookmark);
      write_state(path, bookmark);
    };
  }
  if (parsed.acknowledges)
    return std::make_unique<transports::AckSubscriber>(std::move(parsed), std::move(options), std::move(callbacks));
  return std::make_unique<transports::PubSubscriber>(std::move(parsed), std::move(options), std::move(callbacks));
}

}  // namespace waybill
