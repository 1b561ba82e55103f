// Parses, prints and compares places in a MySQL or MariaDB binary log: a file with an offset, and a set of global
// transaction ids (GTIDs).
//
// MySQL writes a set as `UUID:1-5:8,UUID:TAG:1-3`, with ranges of transaction numbers for each "source": a server's
// UUID, which may have a tag. MariaDB writes `DOMAIN-SERVER-NUMBER` for the last transaction of each replication
// domain, as in `0-1-42,1-2-7`. GtidSet holds either form.

#include "features/log/mysql/binlog_position.hpp"

#include <algorithm>
#include <bit>

#include "common/text_lists.hpp"
#include "core/internal/text.hpp"
#include "sql/raw_value.hpp"

namespace waybill::mysql {
namespace {

constexpr std::size_t kUuidLength = 36;

/// Reads a variable-length integer of MySQL's serialization library. The number of consecutive one bits at the low end
/// of its first byte is the number of bytes that follow.
std::uint64_t read_serialized_varint(logs::ByteReader& bytes) {
  const std::uint8_t first = bytes.byte();
  const auto more = static_cast<unsigned>(std::countr_one(first));
  const std::uint64_t rest = bytes.little_endian(more);
  return more == 8 ? rest : (rest << 8U | first) >> (more + 1);
}

std::uint64_t decimal_or_zero(std::string_view text) { return detail::parse_number<std::uint64_t>(text).value_or(0); }

}  // namespace

Gtid Gtid::read_mysql_event(logs::ByteReader& body) {
  body.byte();
  return {backends::uuid_text(body.bytes(16)), body.little_endian(8)};
}

// The body is a series of such integers. It begins with a version, a size, and the id of the last field that can't be
// ignored. Then each field is preceded by its id: the flags, the UUID (one integer for each byte), the transaction's
// number (with a sign in its lowest bit), and the tag. The six integers before the UUID are skipped.
Gtid Gtid::read_tagged_event(logs::ByteReader& body) {
  for (int skipped = 0; skipped < 6; ++skipped) read_serialized_varint(body);
  std::string uuid;
  while (uuid.size() < 16) uuid += static_cast<char>(read_serialized_varint(body));
  Gtid gtid{backends::uuid_text(uuid)};
  read_serialized_varint(body);
  gtid.number = read_serialized_varint(body) >> 1U;
  read_serialized_varint(body);
  const std::string_view tag = body.bytes(read_serialized_varint(body));
  if (tag.empty() || tag.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_") != std::string_view::npos)
    logs::throw_corrupt_log_message("a GTID has no valid tag");
  gtid.source.append(":").append(tag);
  return gtid;
}

GtidSet GtidSet::parse(std::string_view text) {
  GtidSet set;
  while (!text.empty()) {
    std::string_view part = detail::trim(detail::cut_word(text, ','));
    if (const std::size_t dash = part.rfind('-'); part.find(':') == std::string_view::npos) {
      if (dash != std::string_view::npos)
        set.add({std::string(part.substr(0, dash)), decimal_or_zero(part.substr(dash + 1))});
      continue;
    }
    const std::string uuid(detail::cut_word(part, ':'));
    for (std::string source = uuid; !part.empty();) {
      std::string_view range = detail::cut_word(part, ':');
      const std::string_view front = detail::cut_word(range, '-');
      if (const std::optional<std::uint64_t> first = detail::parse_number<std::uint64_t>(front))
        set.ranges_by_source_[source][*first] = std::max(*first, decimal_or_zero(range));
      else
        source = uuid + ":" + std::string(front);
    }
  }
  return set;
}

std::string GtidSet::text() const {
  std::vector<std::string> parts;
  for (const auto& [source, ranges] : ranges_by_source_) {
    parts.push_back(source);
    for (const auto& [first, last] : ranges) parts.back() += ":" + std::to_string(first) + "-" + std::to_string(last);
  }
  for (const auto& [domain, last] : last_gtid_by_domain_)
    parts.push_back(last.source + "-" + std::to_string(last.number));
  return backends::list_of(parts, ",");
}

// Encodes a MySQL set for COM_BINLOG_DUMP_GTID: the number of sources, and for each its UUID, the number of its ranges,
// and each range's first number and exclusive end. In a set with tags, the first and the last byte of the count are 1,
// which names that format, and each UUID is followed by its tag.
std::string GtidSet::encoded() const {
  const bool has_tags = std::any_of(ranges_by_source_.begin(), ranges_by_source_.end(),
                                    [](const auto& one) { return one.first.size() > kUuidLength; });
  const std::uint64_t count = ranges_by_source_.size();
  std::string bytes;
  logs::append_little_endian(bytes, has_tags ? std::uint64_t{1} << 56U | count << 8U | 1U : count, 8);
  for (const auto& [source, ranges] : ranges_by_source_) {
    std::string_view tag = source;
    std::string uuid(detail::cut_word(tag, ':'));
    std::erase(uuid, '-');
    bytes += backends::bytes_of_hex(uuid).value_or("");
    if (has_tags) bytes.append(1, static_cast<char>(tag.size() * 2)).append(tag);
    logs::append_little_endian(bytes, ranges.size(), 8);
    for (const auto& [first, last] : ranges)
      for (const std::uint64_t bound : {first, last + 1}) logs::append_little_endian(bytes, bound, 8);
  }
  return bytes;
}

// A source that is shorter than a UUID is MariaDB's, and replaces the last GTID of its domain. MySQL's number extends
// the range before it or begins a new one, which is merged with the next range if they then touch.
void GtidSet::add(const Gtid& gtid) {
  if (gtid.source.size() < kUuidLength) {
    last_gtid_by_domain_[gtid.source.substr(0, gtid.source.find('-'))] = gtid;
    return;
  }
  auto& ranges = ranges_by_source_[gtid.source];
  const auto after = ranges.upper_bound(gtid.number);
  const bool extends = after != ranges.begin() && std::prev(after)->second + 1 >= gtid.number;
  std::uint64_t& last = extends ? std::prev(after)->second : ranges[gtid.number];
  last = std::max(last, gtid.number);
  if (after == ranges.end() || after->first != last + 1) return;
  last = after->second;
  ranges.erase(after);
}

bool GtidSet::shares_source_with(const GtidSet& other) const {
  return std::any_of(ranges_by_source_.begin(), ranges_by_source_.end(),
                     [&](const auto& one) { return other.ranges_by_source_.contains(one.first); });
}

BinlogPosition BinlogPosition::parse(std::string_view text) {
  BinlogPosition place;
  place.has_gtids = detail::cut_word(text) == "gtid";
  place.gtids = GtidSet::parse(detail::cut_word(text));
  place.offset = static_cast<std::uint32_t>(decimal_or_zero(detail::cut_word(text)));
  place.file_created_unix_seconds = static_cast<std::uint32_t>(decimal_or_zero(detail::cut_word(text)));
  place.file = text;
  return place;
}

std::string BinlogPosition::text() const {
  return (has_gtids ? "gtid " : "file ") + gtids.text() + ' ' + std::to_string(offset) + ' ' +
         std::to_string(file_created_unix_seconds) + ' ' + file;
}

}  // namespace waybill::mysql
