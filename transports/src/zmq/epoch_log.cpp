#include "zmq/epoch_log.hpp"

#include <sys/utsname.h>

#include <algorithm>
#include <exception>
#include <iterator>
#include <sstream>

#include "core/internal/hash.hpp"
#include "core/internal/notes.hpp"
#include "zmq/wire.hpp"

namespace waybill::transports {
namespace {

constexpr std::size_t kMostEpochs = 100;

/// Replicas on several machines may bind the same address, and each has epochs of its own. A note's name has up to 64
/// bytes, an endpoint more.
std::string note_name(std::string publisher, const StoreTraits& store) {
  if (utsname machine{}; store.file.empty() && ::uname(&machine) == 0) publisher.append(" ").append(machine.nodename);
  return notes::named(notes::kZmqEpochs, detail::hex_digits(detail::fnv1a(publisher)));
}

}  // namespace

EpochLog::EpochLog(OpenStore open_store, const std::string& publisher, LogSink log)
    : open_store_(std::move(open_store)), publisher_(publisher), log_(std::move(log)) {}

void EpochLog::begin(const std::string& epoch, const std::optional<Position>& first) {
  {
    const std::lock_guard lock(mutex_);
    if (epochs_.empty() || epochs_.back().name != epoch) epochs_.push_back({epoch, {}});
    epochs_.back().first = first;
    if (epochs_.size() > kMostEpochs) epochs_.erase(epochs_.begin());
  }
  try {
    const std::unique_ptr<IEventRepository> store = open_store_();
    const std::string note = note_name(publisher_, store->store_traits());
    if (!loaded_) {
      std::vector<Epoch> earlier = parse(notes::kZmqEpochs.with_name(note).read(*store));
      const std::lock_guard lock(mutex_);
      epochs_.insert(epochs_.begin(), std::make_move_iterator(earlier.begin()), std::make_move_iterator(earlier.end()));
      loaded_ = true;
    }
    notes::kZmqEpochs.with_name(note).write(*store, text());
  } catch (const std::exception& error) {  // publishing goes on
    if (log_) log_(LogLevel::warning, std::string("can't keep when this epoch began: ") + error.what());
  }
}

Position EpochLog::behind(const std::string& epoch, const Position& after) const {
  const std::lock_guard lock(mutex_);
  const auto known =
      std::find_if(epochs_.rbegin(), epochs_.rend(), [&](const Epoch& one) { return one.name == epoch; });
  Position from = after;
  // Those behind it; all when it is not known, since then it is older than all, or another publisher's.
  const bool is_own_start = known != epochs_.rend() && is_start(after);
  for (auto later = known.base() - (is_own_start ? 1 : 0); later != epochs_.end(); ++later)
    if (later->first && *later->first <= from) from = just_before(*later->first);
  return from;
}

std::vector<EpochLog::Epoch> EpochLog::parse(const std::string& text) {
  std::vector<Epoch> epochs;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    const std::size_t blank = line.find(' ');
    const std::string_view first =
        blank == std::string::npos ? std::string_view{} : std::string_view(line).substr(blank + 1);
    epochs.push_back({line.substr(0, blank), parse_position(first)});
  }
  return epochs;
}

std::string EpochLog::text() const {
  const std::lock_guard lock(mutex_);
  std::string lines;
  for (const Epoch& epoch : epochs_) lines += epoch.name + (epoch.first ? " " + to_string(*epoch.first) : "") + "\n";
  return lines;
}

}  // namespace waybill::transports
