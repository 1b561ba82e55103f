#include "backends/write_cache.hpp"

#include <algorithm>
#include <array>
#include <set>

#include "support/process.hpp"

namespace waybill::test {
namespace {

constexpr std::size_t kSector = 512;

void put(std::string& content, std::size_t offset, std::string_view bytes) {
  if (content.size() < offset + bytes.size()) content.resize(offset + bytes.size());
  content.replace(offset, bytes.size(), bytes);
}

}  // namespace

void WriteCache::opened(const std::string& path, bool is_new) {
  std::shared_ptr<File>& file = folder_[path];
  if (file != nullptr) return;
  file = std::make_shared<File>();
  if (is_new) return;
  file->synced = read_file(path);
  synced_folder_[path] = file;
}

void WriteCache::written(const std::string& path, std::size_t offset, std::string_view bytes) {
  folder_.at(path)->unsynced.push_back({offset, std::string(bytes), false});
}

void WriteCache::truncated(const std::string& path, std::size_t size) {
  folder_.at(path)->unsynced.push_back({size, {}, true});
}

void WriteCache::removed(const std::string& path, bool sync_folder) {
  folder_.erase(path);
  if (sync_folder) synced_folder_ = folder_;
}

void WriteCache::synced(const std::string& path, bool sync_folder) {
  if (path == never_synced_) return;
  File& file = *folder_.at(path);
  for (const Change& change : file.unsynced) apply(change, file.synced);
  file.unsynced.clear();
  if (sync_folder) synced_folder_ = folder_;
}

void WriteCache::apply(const Change& change, std::string& content) {
  if (change.truncates)
    content.resize(change.offset);
  else
    put(content, change.offset, change.bytes);
}

std::string WriteCache::content_after_cut(const File& file, Chance& chance) {
  std::string content = file.synced;
  const int changes = static_cast<int>(file.unsynced.size());
  // So many arrived in order; of the others each sector with this likelihood. The extremes are likely.
  const int in_order = std::clamp(chance.between(-changes / 2, changes * 3 / 2), 0, changes);
  const int share = std::array{0, 0, 10, 50, 90}[static_cast<std::size_t>(chance.between(0, 4))];
  for (int i = 0; i < changes; ++i) {
    const Change& change = file.unsynced[static_cast<std::size_t>(i)];
    if (i < in_order) {
      apply(change, content);
    } else if (change.truncates) {
      if (chance.percent(share)) apply(change, content);
    } else if (share != 0) {
      const std::string_view bytes = change.bytes;
      for (std::size_t at = 0; at < bytes.size();) {
        const std::size_t size = std::min(kSector - (change.offset + at) % kSector, bytes.size() - at);
        if (chance.percent(share)) put(content, change.offset + at, bytes.substr(at, size));
        at += size;
      }
    }
  }
  return content;
}

WriteCache::Files WriteCache::after_power_cut(Chance& chance) const {
  Files files;
  std::set<std::string> names;
  for (const Folder* folder : {&folder_, &synced_folder_})
    for (const auto& [name, file] : *folder) names.insert(name);
  for (const std::string& name : names) {
    const Folder& folder = chance.percent(50) ? folder_ : synced_folder_;
    const auto found = folder.find(name);
    if (found != folder.end()) files[name] = content_after_cut(*found->second, chance);
  }
  return files;
}

WriteCache::Files WriteCache::now() const {
  Files files;
  for (const auto& [name, file] : folder_) files[name] = read_file(name);
  return files;
}

}  // namespace waybill::test
