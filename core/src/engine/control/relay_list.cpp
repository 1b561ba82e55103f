// The list of a store's relays, which is one note with a JSON object for each relay. This file reads the
// list, and implements RelayRegistration, which keeps a relay's own entry.
//
// A relay that crashes leaves its entry behind, so an entry needs a sign of life. On a server, the relay renews the
// time in `renewed`. On SQLite it instead holds a shared lock on one byte of the database's directory, at the offset of
// its id, which the kernel releases when the process ends. Further bytes stand for the routes that are served, and for
// relays that run without being listed. relay_registration.hpp says more.

#include "core/internal/relay_list.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <random>
#include <utility>

#include "core/internal/hash.hpp"
#include "engine/control/relay_conflicts.hpp"
#include "engine/control/relay_registration.hpp"
#include "engine/control/stored_name.hpp"
#include "engine/store/json_note.hpp"
#include "waybill/version.hpp"

namespace waybill {
namespace {

/// JSON with the running relays, which each renew their entry. Relays find those that they conflict with there.
constexpr auto kRelaysNote = json_note("relays");
constexpr Duration kRelayLostAfter = 4 * RelayRegistration::kEntryRenewalInterval;

/// Opens the directory of the database file, or returns -1, as for a store without a file. The locks are not put on the
/// file itself, because closing any descriptor of it would drop SQLite's own POSIX locks.
int open_directory_of(const std::string& file) {
  std::error_code error;
  const std::filesystem::path target = std::filesystem::canonical(file, error);
  return error ? -1 : ::open(target.parent_path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

struct flock byte_lock(short type, std::uint64_t id) {
  struct flock lock {};
  lock.l_type = type;
  lock.l_whence = SEEK_SET;
  lock.l_start = static_cast<off_t>(id);
  lock.l_len = 1;
  return lock;
}

/// Returns nullopt when that can't be found out, as when the directory can't be opened.
std::optional<bool> is_directory_byte_locked(std::uint64_t byte, const std::string& file) {
  const int directory = open_directory_of(file);
  struct flock lock = byte_lock(F_WRLCK, byte);
  const bool is_known = ::fcntl(directory, F_OFD_GETLK, &lock) == 0;
  ::close(directory);
  return is_known ? std::optional(lock.l_type != F_UNLCK) : std::nullopt;
}

std::string file_name_of(const std::string& file) {
  std::error_code error;
  return std::filesystem::canonical(file, error).filename().string();
}

/// Returns the offset of the byte whose lock stands for a fact about the file. It is a hash that includes the file's
/// name, since several databases may share the directory. It lies beyond all relay ids, and fits 31 bits.
std::uint64_t lock_byte_for(const std::string& file, const std::string& fact) {
  return (1U << 30U) + 1 + detail::fnv1a(file_name_of(file) + fact) % (1U << 29U);
}

/// Tells the file from a copy in the same directory, whose list names the same relays and so the same locks.
std::string file_tag_of(const std::string& file) { return detail::hex_digits(detail::fnv1a(file_name_of(file))); }

/// Returns whether the relay of an entry without `renewed` has ended. A lock that can't be tested counts as held.
bool is_relay_lock_gone(const nlohmann::json& entry, const std::string& file) {
  const std::optional<bool> is_locked = is_directory_byte_locked(count_at(entry, "id"), file);
  return is_locked && (!*is_locked || (entry.contains("file") && text_at(entry, "file") != file_tag_of(file)));
}

/// Returns the byte that relays lock while they claim without being listed.
std::uint64_t lock_byte_of_unlisted_relays(const std::string& file) { return lock_byte_for(file, ""); }

std::uint64_t lock_byte_of_served_route(const std::string& file, const std::string& name_in_file,
                                        const std::string& pattern) {
  return lock_byte_for(file, "/" + name_in_file + "/" + pattern);
}

/// Returns a name that two processes share only if a process id means the same to both, or "" if there is none.
std::string process_id_namespace() {
  std::array<char, 256> host{};
  std::string boot;
  std::ifstream("/proc/sys/kernel/random/boot_id") >> boot;
  std::error_code error;
  const std::string space = std::filesystem::read_symlink("/proc/self/ns/pid", error).string();
  if (boot.empty() || error || ::gethostname(host.data(), host.size() - 1) != 0) return {};
  return detail::hex_digits(detail::fnv1a(boot + space + host.data()));
}

/// Returns true only if the relay ran in this process's PID namespace, and its process no longer exists.
bool is_relay_process_gone(const nlohmann::json& entry) {
  const std::string space = text_at(entry, "pid_space");
  return !space.empty() && ::kill(static_cast<pid_t>(count_at(entry, "pid")), 0) != 0 && errno == ESRCH &&
         space == process_id_namespace();
}

ListedRelay parse_relay_entry(const nlohmann::json& entry, const std::string& file, Timestamp now) {
  ListedRelay relay{.owner = text_at(entry, "owner"),
                    .lease = duration_at(entry, "lease"),
                    .id = count_at(entry, "id"),
                    .host = text_at(entry, "host"),
                    .pid = count_at(entry, "pid"),
                    .version = text_at(entry, "version"),
                    .started = time_at(entry, "started").value_or(Timestamp{})};
  for (const nlohmann::json& route : member_at(entry, "routes")) {
    const StoredName stored = stored_name_at(route, "route");
    relay.routes.push_back({stored.name, text_at(route, "pattern"), count_at(route, "workers")});
    relay.routes.back().path_hash = stored.path_hash;
    relay.routes.back().stands_by = route.contains("stands_by");
    relay.routes.back().has_one_sender = route.contains("one_sender");
    relay.routes.back().republishes = route.contains("republishes");
    for (const nlohmann::json& type : member_at(route, "types"))
      if (type.is_string()) relay.routes.back().event_types.insert(type.get<std::string>());
  }
  for (const nlohmann::json& source : member_at(entry, "sources")) {
    const auto number = [&](const char* key) {
      return source.contains(key) ? std::optional{count_at(source, key)} : std::nullopt;
    };
    relay.sources.push_back({text_at(source, "source"), text_at(source, "trouble"), number("lag"),
                             time_at(source, "behind_since"), number("lag_bytes"), number("held_bytes")});
  }
  relay.serves_subscriptions = !entry.contains("routes_only");
  relay.store_error = text_at(entry, "store_error");
  relay.write_once = entry.contains("write_once");
  const std::optional<Timestamp> renewed = time_at(entry, "renewed");
  relay.partition_group = text_at(entry, "partition_group");
  relay.partition_owner = text_at(entry, "partition_owner");
  if (const std::string order = text_at(entry, "order"); !order.empty())
    relay.ordering = order == "aggregate" ? Ordering::aggregate : Ordering::none;
  relay.is_dead = renewed ? is_relay_process_gone(entry) : is_relay_lock_gone(entry, file);
  relay.running = !relay.is_dead && (!renewed || std::chrono::abs(now - *renewed) < kRelayLostAfter);
  relay.seen = !renewed && relay.running ? now : renewed;
  return relay;
}

/// Returns the relay's entry. A member with a third element is written only if that is true.
nlohmann::json relay_entry(const ListedRelay& relay) {
  nlohmann::json entry =
      json_object({{"id", relay.id},
                   {"owner", relay.owner},
                   {"host", relay.host},
                   {"pid", relay.pid},
                   {"version", relay.version},
                   {"started", relay.started},
                   {"lease", format_duration(relay.lease)},
                   {"partition_group", relay.partition_group},
                   {"partition_owner", relay.partition_owner},
                   {"store_error", relay.store_error, !relay.store_error.empty()},
                   {"routes_only", true, !relay.serves_subscriptions},
                   {"write_once", true, relay.write_once},
                   {"order", relay.ordering == Ordering::aggregate ? "aggregate" : "none", relay.ordering.has_value()},
                   {"routes", nlohmann::json::array()}});
  for (const ListedRoute& route : relay.routes)
    push_object(entry["routes"], {{"route", route.name},
                                  {"pattern", route.pattern},
                                  {"workers", route.workers},
                                  {"path_hash", std::uint64_t{route.path_hash}, route.path_hash != 0},
                                  {"stands_by", true, route.stands_by},
                                  {"one_sender", true, route.has_one_sender},
                                  {"republishes", true, route.republishes},
                                  {"types", route.event_types, !route.event_types.empty()}});
  for (const ListedSource& source : relay.sources)
    push_object(entry["sources"], {{"source", source.name},
                                   {"trouble", source.trouble},
                                   {"lag", source.lag, source.lag.has_value()},
                                   {"lag_bytes", source.lag_bytes, source.lag_bytes.has_value()},
                                   {"held_bytes", source.held_bytes, source.held_bytes.has_value()},
                                   {"behind_since", source.behind_since, source.behind_since.has_value()}});
  return entry;
}

}  // namespace

std::uint64_t ListedRelay::workers() const {
  std::uint64_t sum = 0;
  for (const ListedRoute& route : routes) sum += route.workers;
  return sum;
}

std::vector<ListedRelay> listed_relays(IEventRepository& store) {
  const std::string file = store.store_traits().file;
  std::vector<ListedRelay> relays;
  const Timestamp now = store.now();
  for (const nlohmann::json& entry : kRelaysNote.read(store)) relays.push_back(parse_relay_entry(entry, file, now));
  return relays;
}

bool is_route_lock_held(const StoreTraits& store, const std::string& pattern) {
  return !store.file.empty() &&
         is_directory_byte_locked(lock_byte_of_served_route(store.file, store.name_in_file, pattern), store.file) ==
             true;
}

RelayRegistration::RelayRegistration(ListedRelay relay, const StoreTraits& store, bool may_have_rivals, Standby standby)
    : relay_(std::move(relay)),
      standby_(std::move(standby)),
      database_file_(store.file),
      name_in_file_(store.name_in_file),
      lock_directory_fd_(open_directory_of(database_file_)),
      locks_until_listed_(may_have_rivals && !relay_.write_once) {
  std::array<char, 256> host{};
  if (::gethostname(host.data(), host.size() - 1) == 0) relay_.host = host.data();
  relay_.id = 1 + (std::random_device{}() >> 2);  // The id must fit a 32-bit file offset.
  relay_.pid = static_cast<std::uint64_t>(::getpid());
  relay_.version = WAYBILL_VERSION;
  struct flock lock = byte_lock(F_RDLCK, relay_.id);
  if (lock_directory_fd_ >= 0 && ::fcntl(lock_directory_fd_, F_OFD_SETLK, &lock) != 0)
    ::close(std::exchange(lock_directory_fd_, -1));
  set_unlisted_relay_lock(F_RDLCK);
  set_served_route_locks(F_RDLCK);
  initial_entry_ = relay_;
}

void RelayRegistration::set_served_route_locks(short type) const {
  if (lock_directory_fd_ < 0) return;
  const auto lock_for = [&](const std::string& pattern) {
    struct flock lock = byte_lock(type, lock_byte_of_served_route(database_file_, name_in_file_, pattern));
    ::fcntl(lock_directory_fd_, F_OFD_SETLK, &lock);
  };
  for (const ListedRoute& route : relay_.routes) lock_for(route.pattern);
  if (relay_.serves_subscriptions && !relay_.routes.empty()) lock_for("");
}

void RelayRegistration::set_unlisted_relay_lock(short type) const {
  if (!locks_until_listed_ || lock_directory_fd_ < 0) return;
  struct flock lock = byte_lock(type, lock_byte_of_unlisted_relays(database_file_));
  ::fcntl(lock_directory_fd_, F_OFD_SETLK, &lock);
}

std::vector<ListedRelay> RelayRegistration::conflicting_relays(IEventRepository& store) const {
  // A relay unlocks that byte only after it is listed. So checking the byte first and the list second can't miss it.
  const bool has_unlisted =
      initial_entry_.write_once && lock_directory_fd_ >= 0 &&
      is_directory_byte_locked(lock_byte_of_unlisted_relays(database_file_), database_file_) == true;
  std::vector<ListedRelay> relays = listed_relays(store);
  std::erase_if(relays, [&](const ListedRelay& one) {
    return !one.running || one.id == initial_entry_.id || !are_rivals(initial_entry_, one);
  });
  if (has_unlisted) relays.push_back({.owner = "a relay that is not listed"});
  return relays;
}

bool RelayRegistration::yields_to_conflicting_relay(IEventRepository& store, const LogSink& log) {
  const std::vector<ListedRelay> found = conflicting_relays(store);
  const std::string rival = found.empty() ? "" : found.front().owner;
  if (std::exchange(last_conflicting_relay_, rival) == rival || rival.empty()) return !found.empty();
  const std::string yields = "claims events as usual while " + rival + " runs, which takes them too";
  // Other event types are usual in a rolling deployment, and nothing that an operator should mend.
  if (found.front().write_once && have_same_patterns(initial_entry_, found.front()))
    log(LogLevel::info, yields + " but not the same event types");
  else
    log(LogLevel::warning, yields + " and lacks --write-once or has other route patterns");
  return true;
}

RelayRegistration::~RelayRegistration() {
  if (lock_directory_fd_ >= 0) ::close(lock_directory_fd_);
}

bool RelayRegistration::register_or_renew(IEventRepository& store, std::vector<ListedSource> sources,
                                          std::string store_error) {
  relay_.store_error = std::move(store_error);
  relay_.sources = std::move(sources);
  const Timestamp now = store.now();
  const bool joins = !relay_.running;
  // A relay may fail to register at first, and the leases that it has taken until then must not look like those of a
  // predecessor.
  if (joins) relay_.started = now - (steady_time() - constructed_at_);
  bool was_listed = false;
  std::optional<ListedRelay> decided;
  const auto put_own_entry = [&](nlohmann::json& entries) {
    other_relays_.clear();
    for (const nlohmann::json& entry : entries) other_relays_.push_back(parse_relay_entry(entry, database_file_, now));
    nlohmann::json own = relay_entry(decided.emplace(standby_.decide(relay_, other_relays_)));
    if (must_renew_entry())
      set_members(own, {{"renewed", now}, {"pid_space", process_id_namespace()}});
    else
      set_members(own, {{"file", file_tag_of(database_file_)}});
    nlohmann::json kept = nlohmann::json::array();
    was_listed = false;
    auto other = other_relays_.cbegin();
    for (const nlohmann::json& entry : entries) {
      const ListedRelay& listed = *other++;
      const bool is_own = listed.id == relay_.id;
      was_listed = was_listed || is_own;
      // A relay that joins removes the entries of lost relays, as their successor. A process without routes only
      // consumes, so it removes only the entries of others without routes.
      const bool replaces = joins && (!relay_.routes.empty() || listed.routes.empty());
      if (is_own || !replaces || listed.running) kept.push_back(is_own ? own : entry);
    }
    if (!was_listed) kept.push_back(own);
    entries = std::move(kept);
  };
  try {
    kRelaysNote.edit(store, put_own_entry);
  } catch (const StorageError& error) {
    // A full store is emptied only by delivering, and an account may lack the right to write the list. Such a relay
    // goes by what it has read.
    if (decided && (error.code() == ErrorCode::full || !waiting_helps(error.code()))) standby_.apply(*decided);
    throw;
  }
  if (joins) set_unlisted_relay_lock(F_UNLCK);
  relay_.running = true;
  standby_.apply(*decided);
  return !was_listed;
}

void RelayRegistration::look_for_holders(IEventRepository& store, bool is_drain) {
  std::vector<ListedRelay> list;
  try {
    list = listed_relays(store);
  } catch (const StorageError& error) {
    if (waiting_helps(error.code())) throw;  // An account without access to the notes can deliver all the same.
  }
  const ListedRelay decided = standby_.decide(relay_, list);
  if (is_drain) require_no_holder();
  standby_.apply(decided);
}

void RelayRegistration::require_no_holder() const {
  if (const std::string reason = standby_.reason(); !reason.empty())
    throw ConfigError(reason + ", and would miss those that this drain delivers -> " + kCureForDivergingRoutes);
}

bool RelayRegistration::may_take_over(IEventRepository& store) {
  return stands_by() && standby_.frees_a_route(standby_.decide(relay_, listed_relays(store)));
}

void RelayRegistration::unregister(IEventRepository& store) const {
  set_served_route_locks(F_UNLCK);
  if (!relay_.running) return;
  kRelaysNote.edit(store, [this](nlohmann::json& entries) {
    nlohmann::json kept = nlohmann::json::array();
    for (const nlohmann::json& entry : entries)
      if (count_at(entry, "id") != relay_.id) kept.push_back(entry);
    entries = std::move(kept);
  });
}

std::vector<std::uint64_t> RelayRegistration::other_relay_ids(IEventRepository& store) {
  other_relays_ = listed_relays(store);
  std::vector<std::uint64_t> ids;
  for (const ListedRelay& relay : other_relays_)
    if (relay.running && relay.id != relay_.id) ids.push_back(relay.id);
  return ids;
}

std::vector<std::string> RelayRegistration::new_conflicts() {
  std::vector<std::string> conflicts;
  for (const ListedRelay& other : std::exchange(other_relays_, {})) {
    if (!other.running || other.id == relay_.id ||
        std::count(reported_conflicts_.begin(), reported_conflicts_.end(), other.id) != 0)
      continue;
    const std::string conflict = conflict_of_order(relay_, other);
    if (conflict.empty()) continue;
    reported_conflicts_.push_back(other.id);
    conflicts.push_back(conflict + "; " + kCureForOrder);
  }
  return conflicts;
}

}  // namespace waybill
