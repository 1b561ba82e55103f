// Files damaged by chance: never a crash, and no silent loss of events that the high-water mark knows.

#include <algorithm>
#include <iostream>
#include <limits>

#include "backends/random_calls.hpp"
#include "backends/sqlite_fixture.hpp"

namespace waybill::test {
namespace {

constexpr const char* kLastId = "SELECT coalesce(max(seq), 0) FROM sqlite_sequence WHERE name = 'biz_outbox_event'";

/// What a store in use has on the disk.
struct Files {
  std::string store;
  std::string wal;
  std::string mark;
  std::int64_t last_id{0};  ///< of its events
};

/// The files of one store at several moments of its life.
std::vector<Files> life_of_a_store(Chance& chance) {
  StoreFile file;
  file.options.checkpoint_pages = 50;
  const auto store = file.create();
  SQLite::Database other = file.other_program();
  RandomCalls calls(chance, *file.clock);
  std::vector<Files> moments;
  for (int i = 1; i <= 60; ++i) {
    calls.next().run(*store);
    if (i % 10 == 0)
      moments.push_back(
          {read_file(file.path()), read_file(file.wal()), read_file(file.mark()), number_of(other, kLastId)});
  }
  return moments;
}

class Damages {
 public:
  explicit Damages(Chance& chance)
      : chance_(chance), life_(life_of_a_store(chance)), other_life_(life_of_a_store(chance)) {}

  void round() {
    Files files = any_of(life_);
    std::string done;
    for (int i = chance_.between(1, 2); i > 0; --i) done += inflict(files);
    INFO(done << "seed " << chance_.seed());
    StoreFile file;
    file.options.quarantine = chance_.percent(30);
    write_file(file.path(), files.store);
    write_file(file.wal(), files.wal);
    write_file(file.mark(), files.mark);
    if (chance_.percent(30)) write_file(file.path().string() + "-shm", std::string(32768, '\x5a'));
    std::unique_ptr<IEventRepository> store;
    try {
      store = file.open();
    } catch (const StorageError& error) {
      CHECK((error.code() == ErrorCode::corrupt || error.code() == ErrorCode::schema));
      return;
    }
    ++opened_;
    if (last_id(file) < files.last_id) {
      ++lost_;
      CHECK((file.log.has({"missing"}) || file.log.has({"damaged"})));
    }
    use(file, *store);
  }

  [[nodiscard]] std::string summary() const {
    return std::to_string(opened_) + " stores opened, " + std::to_string(lost_) + " had lost events";
  }

 private:
  template <class T>
  const T& any_of(const std::vector<T>& items) {
    return items[static_cast<std::size_t>(chance_.between(0, static_cast<int>(items.size()) - 1))];
  }
  std::size_t any_place(const std::string& bytes) {
    return bytes.empty() ? 0 : static_cast<std::size_t>(chance_.between(0, static_cast<int>(bytes.size()) - 1));
  }
  void flip_bits(std::string& bytes) {
    if (bytes.empty()) return;
    for (int i = chance_.between(1, 20); i > 0; --i) {
      char& byte = bytes[any_place(bytes)];
      byte = static_cast<char>(byte ^ (1 << chance_.between(0, 7)));
    }
  }
  void zero_a_page(std::string& bytes) {
    const std::size_t page = any_place(bytes) / 4096 * 4096;
    std::fill_n(bytes.begin() + static_cast<std::ptrdiff_t>(page), std::min<std::size_t>(4096, bytes.size() - page),
                '\0');
  }

  /// Says what it did.
  std::string inflict(Files& files) {
    switch (chance_.between(0, 10)) {
      case 0:
        std::fill_n(files.store.begin(), std::min<std::size_t>(100, files.store.size()), '\0');
        return "zeroed header, ";
      case 1:
        files.store.resize(any_place(files.store));
        return "file cut, ";
      case 2:
        flip_bits(files.store);
        return "bits of the file flipped, ";
      case 3:
        zero_a_page(files.store);
        return "page of zeros, ";
      case 4:
        files.wal.clear();
        return "no WAL, ";
      case 5:
        files.wal.resize(any_place(files.wal));
        return "WAL cut, ";
      case 6:
        flip_bits(files.wal);
        return "bits of the WAL flipped, ";
      case 7:
        files.wal = any_of(other_life_).wal;
        return "WAL of another store, ";
      case 8:
        files.wal = any_of(life_).wal;
        return "WAL of another time, ";
      case 9:
        files.store = life_.front().store;
        return "older copy, ";
      default:
        files.store = life_.front().store;
        files.wal.clear();
        return "older copy without its WAL, ";
    }
  }

  static std::int64_t last_id(const StoreFile& file) {
    try {
      SQLite::Database other = file.other_program();
      return number_of(other, kLastId);
    } catch (const SQLite::Exception&) {
      return std::numeric_limits<std::int64_t>::max();  // damage that shows itself
    }
  }

  /// Every call comes back, with an answer or with a StorageError.
  void use(const StoreFile& file, IEventRepository& store) {
    RandomCalls calls(chance_, *file.clock);
    const auto all = [&](const std::function<void()>& call) {
      try {
        call();
      } catch (const StorageError&) {
      }
    };
    all([&] { (void)store.diagnose(); });
    all([&] { (void)store.query({}, {}); });
    all([&] { (void)store.stats({}); });
    for (int i = 0; i < 10; ++i) all([&, call = calls.next()] { call.run(store); });
  }

  Chance& chance_;
  std::vector<Files> life_;
  std::vector<Files> other_life_;
  int opened_{0};
  int lost_{0};
};

TEST_CASE("files damaged by chance: no crash, and no silent loss of events", "[slow]") {
  Chance chance("random damage");
  for (int store = 0; store < 10; ++store) {
    Damages damages(chance);
    for (int i = 0; i < 50; ++i) damages.round();
    std::cout << damages.summary() << std::endl;
  }
}

}  // namespace
}  // namespace waybill::test
