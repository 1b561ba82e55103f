// Parses the b-tree pages and records of a SQLite file that may be damaged, so any byte may be wrong. The format is
// described at sqlite.org/fileformat.html. An "orphan" is a page with records that no tree reaches.
//
// A page's header has its type (1 byte), the offset of its first free block (2), the number of cells (2), the start of
// the content area (2), the number of fragmented bytes (1), and on an interior page the rightmost child (4). The
// offsets of the cells follow (2 each). A record has the size of its header, a "serial type" for each field, and then
// the values. Both the size and the types are varints.

#include "features/salvage/sqlite_btree.hpp"

#include <sqlite3.h>

#include <algorithm>
#include <array>

namespace waybill::sqlite::salvage {
namespace {

constexpr std::uint64_t kMaxRecordBytes = INT32_MAX;
constexpr std::size_t kSectorBytes = 512;

/// Takes bytes from the front. Once too few were left, is_intact() is false and all results are worthless.
class ByteReader {
 public:
  explicit ByteReader(std::string_view bytes) : unread_bytes_(bytes) {}

  std::string_view take(std::uint64_t size) {
    is_intact_ = is_intact_ && size <= unread_bytes_.size();
    const std::string_view taken = unread_bytes_.substr(0, is_intact_ ? static_cast<std::size_t>(size) : 0);
    unread_bytes_.remove_prefix(taken.size());
    return taken;
  }
  std::uint64_t read_big_endian(std::size_t size) {
    const std::string_view bytes = take(size);
    return big_endian(bytes, 0, bytes.size());
  }
  std::uint64_t varint() {
    std::uint64_t value = 0;
    for (int i = 0; i < 8; ++i) {
      const std::uint64_t byte = read_big_endian(1);
      value = value << 7 | (byte & 0x7f);
      if (byte < 0x80) return value;
    }
    return value << 8 | read_big_endian(1);
  }
  [[nodiscard]] std::size_t bytes_left() const noexcept { return unread_bytes_.size(); }
  [[nodiscard]] bool is_intact() const noexcept { return is_intact_; }

 private:
  std::string_view unread_bytes_;
  bool is_intact_{true};
};

/// Returns how much of a record of `size` bytes lies on the tree's page, and not in overflow pages. `usable` is the
/// page size without the reserved bytes. The formulas are those of the file format.
std::uint64_t local_size(std::uint64_t size, std::uint64_t usable, bool has_rowids) {
  const std::uint64_t most = has_rowids ? usable - 35 : (usable - 12) * 64 / 255 - 23;
  if (size <= most) return size;
  const std::uint64_t least = (usable - 12) * 32 / 255 - 23;
  const std::uint64_t with_full_overflow = least + (size - least) % (usable - 4);
  return with_full_overflow <= most ? with_full_overflow : least;
}

BtreeCell parse_cell(const BtreePage& page, std::string_view bytes, std::size_t at) {
  ByteReader reader(bytes.substr(at));
  BtreeCell cell;
  if (!page.is_leaf) cell.child_page = static_cast<PageNumber>(reader.read_big_endian(4));
  if (page.has_records()) cell.payload_size = reader.varint();
  if (page.has_rowids) cell.rowid = static_cast<std::int64_t>(reader.varint());
  cell.local_payload = reader.take(local_size(cell.payload_size, bytes.size(), page.has_rowids));
  if (cell.local_payload.size() < cell.payload_size)
    cell.first_overflow_page = static_cast<PageNumber>(reader.read_big_endian(4));
  cell.is_intact = reader.is_intact() && cell.payload_size <= kMaxRecordBytes;
  cell.begin = at;
  cell.end = bytes.size() - reader.bytes_left();
  return cell;
}

/// The serial types are 0 for NULL, 1 to 6 for integers of growing size, 7 for a float, 8 and 9 for the constants 0 and
/// 1, and from 12 on blobs (even) and texts (odd) together with their length. 10 and 11 are reserved.
std::uint64_t field_size(std::uint64_t serial_type) {
  constexpr std::array<std::uint8_t, 12> kSizes{0, 1, 2, 3, 4, 6, 8, 8};
  return serial_type >= 12 ? (serial_type - 12) / 2 : kSizes[static_cast<std::size_t>(serial_type)];
}

Field parse_field(std::uint64_t serial_type, ByteReader& body) {
  if (serial_type >= 12)
    return {serial_type % 2 == 0 ? SQLITE_BLOB : SQLITE_TEXT, 0, body.take(field_size(serial_type))};
  if (serial_type >= 8) return {SQLITE_INTEGER, static_cast<std::int64_t>(serial_type - 8)};
  if (serial_type == 0) return {SQLITE_NULL};
  const auto size = static_cast<std::size_t>(field_size(serial_type));
  const std::size_t unused_bits = 64 - 8 * size;
  const std::int64_t value = static_cast<std::int64_t>(body.read_big_endian(size) << unused_bits) >> unused_bits;
  return {serial_type == 7 ? SQLITE_FLOAT : SQLITE_INTEGER, value};
}

// The fields must fill the record exactly, which noise hardly ever does.
bool parse_fields(std::string_view bytes, std::vector<Field>& fields) {
  constexpr std::size_t kMostColumns = 32767;
  ByteReader body(bytes);
  const std::uint64_t head_size = body.varint();
  ByteReader head(body.take(head_size - (bytes.size() - body.bytes_left())));
  fields.clear();
  while (head.bytes_left() != 0 && head.is_intact() && fields.size() < kMostColumns) {
    const std::uint64_t serial_type = head.varint();
    if (serial_type == 10 || serial_type == 11) return false;
    fields.push_back(parse_field(serial_type, body));
  }
  return !fields.empty() && head.is_intact() && body.is_intact() && head.bytes_left() == 0 && body.bytes_left() == 0;
}

/// Returns whether the sizes of the record's header and fields add up to the size that the cell states. It reads no
/// overflow page, so a record whose header does not fit on this page passes with a check of the header's size alone.
bool has_consistent_record_size(const BtreeCell& cell) {
  ByteReader local_payload(cell.local_payload);
  std::uint64_t size = local_payload.varint();
  if (size > cell.local_payload.size()) return size <= cell.payload_size;
  ByteReader head(local_payload.take(size - (cell.local_payload.size() - local_payload.bytes_left())));
  while (head.bytes_left() != 0 && head.is_intact() && size <= cell.payload_size) {
    const std::uint64_t serial_type = head.varint();
    if (serial_type == 10 || serial_type == 11) return false;
    size += field_size(serial_type);
  }
  return local_payload.is_intact() && head.is_intact() && size == cell.payload_size;
}

std::size_t start_of_content(std::string_view head) {
  return static_cast<std::size_t>((big_endian(head, 5, 2) + 0xffff) % 0x10000 + 1);  // 0 stands for 65,536.
}

}  // namespace

std::uint64_t big_endian(std::string_view bytes, std::size_t at, std::size_t size) {
  std::uint64_t value = 0;
  for (const char byte : bytes.substr(at, size)) value = value << 8 | static_cast<unsigned char>(byte);
  return value;
}

std::optional<BtreePage> parse_tree_page(std::string_view bytes, bool is_first_page) {
  if (bytes.empty()) return std::nullopt;
  const std::string_view from_head = bytes.substr(is_first_page ? kFileHeaderSize : 0);
  ByteReader head(from_head);
  const std::uint64_t type = head.read_big_endian(1);
  // 2 and 5 are the interior pages of an index and of a table with rowids, and 10 and 13 are their leaves.
  if (type != 2 && type != 5 && type != 10 && type != 13) return std::nullopt;
  BtreePage page{.is_leaf = type > 5, .has_rowids = type % 2 == 1, .cells = {}};
  head.take(2);
  const std::uint64_t count = head.read_big_endian(2);
  const std::size_t content = start_of_content(from_head);
  head.take(3);
  if (!page.is_leaf) page.rightmost_child = static_cast<PageNumber>(head.read_big_endian(4));
  if (content > bytes.size() || bytes.size() - head.bytes_left() + 2 * count > content) return std::nullopt;
  for (std::uint64_t i = 0; i < count; ++i) {
    const auto at = static_cast<std::size_t>(head.read_big_endian(2));
    page.cells.push_back(at >= content && at < bytes.size() ? parse_cell(page, bytes, at) : BtreeCell{});
  }
  return page;
}

// The cells and the chain of free blocks must cover the content area without overlapping, and the gaps between them
// must add up to the header's count of fragmented bytes. A free block begins with the next one's offset and its own
// size.
bool is_consistent(const BtreePage& page, std::string_view bytes, bool is_first_page) {
  constexpr std::size_t kSmallestBlock = 4;
  const std::string_view head = bytes.substr(is_first_page ? kFileHeaderSize : 0);
  std::vector<std::pair<std::size_t, std::size_t>> blocks;
  for (const BtreeCell& cell : page.cells) {
    if (!cell.is_intact || (page.has_records() && !has_consistent_record_size(cell))) return false;
    blocks.emplace_back(cell.begin, std::max(cell.end, cell.begin + kSmallestBlock));
  }
  for (auto free = static_cast<std::size_t>(big_endian(head, 1, 2)); free != 0;) {
    if (free + kSmallestBlock > bytes.size()) return false;
    blocks.emplace_back(free, free + big_endian(bytes, free + 2, 2));
    const auto next = static_cast<std::size_t>(big_endian(bytes, free, 2));
    if (next != 0 && next <= free) return false;
    free = next;
  }
  std::sort(blocks.begin(), blocks.end());
  blocks.emplace_back(bytes.size(), bytes.size());
  std::size_t at = start_of_content(head);
  std::size_t fragments = 0;
  for (const auto& [begin, end] : blocks) {
    if (begin < at) return false;
    fragments += begin - at;
    at = end;
  }
  return fragments == big_endian(head, 7, 1);
}

void UnreadableParts::add(RowidRange range) {
  if (!ranges.empty() && range.after >= ranges.back().after && range.after <= ranges.back().last)
    ranges.back().last = std::max(ranges.back().last, range.last);
  else
    ranges.push_back(range);
}

bool UnreadableParts::contains_rowid(std::int64_t rowid) const {
  return std::any_of(ranges.begin(), ranges.end(),
                     [&](RowidRange range) { return rowid > range.after && rowid <= range.last; });
}

bool BtreeReader::read_record(const BtreeCell& cell, std::string& bytes, Record& record) const {
  if (!cell.is_intact || cell.payload_size / file_.page_size() > file_.page_count()) return false;
  bytes = cell.local_payload;
  PageNumber next = cell.first_overflow_page;
  while (bytes.size() < cell.payload_size) {
    const std::string page = file_.read(next);
    if (page.empty()) return false;
    next = page_number_at(page, 0);
    bytes.append(page, 4, static_cast<std::size_t>(cell.payload_size) - bytes.size());
  }
  return next == 0 && parse_fields(bytes, record.fields);
}

// Returns the page's 512-byte sectors in which an unparsable cell begins, since a disk garbles whole sectors. A cell
// that only ends in such a sector would still parse, but with wrong values, so read_records() leaves it out too.
std::set<std::size_t> BtreeReader::bad_sectors(const BtreePage& page) const {
  std::set<std::size_t> sectors;
  if (file_.page_size() == kSectorBytes) return sectors;
  std::vector<Field> fields;
  for (const BtreeCell& cell : page.cells) {
    const bool is_local = cell.local_payload.size() == cell.payload_size;
    if (cell.begin != 0 && (!cell.is_intact || (is_local && !parse_fields(cell.local_payload, fields))))
      sectors.insert(cell.begin / kSectorBytes);
  }
  return sectors;
}

bool BtreeReader::read_records(PageNumber number, const BtreePage& page, const RecordVisitor& visit) const {
  const std::set<std::size_t> bad = bad_sectors(page);
  bool are_whole = true;
  std::string bytes;
  Record record{.page = number, .rowid = {}, .fields = {}};
  for (const BtreeCell& cell : page.cells) {
    if (page.has_rowids) record.rowid = cell.rowid;
    const auto next_bad = bad.lower_bound(cell.begin / kSectorBytes);
    if ((next_bad == bad.end() || *next_bad * kSectorBytes >= cell.end) && read_record(cell, bytes, record))
      visit(record);
    else
      are_whole = false;
  }
  return are_whole;
}

struct BtreeReader::Walk {
  const PagePredicate& belongs_to_tree;
  const RecordVisitor& visit;
  UnreadableParts unreadable_parts;
};

UnreadableParts BtreeReader::walk(PageNumber root, const PagePredicate& belongs_to_tree, const RecordVisitor& visit) {
  Walk state{belongs_to_tree, visit, {}};
  descend(state, root, {}, 0);
  return std::move(state.unreadable_parts);
}

bool BtreeReader::skip_tree(PageNumber root) {
  return walk(root, [](PageNumber, const BtreePage&) { return true; }, {}).pages.empty();
}

// Visits the subtree of a page. `range` has the rowids that its parents allow there, and is recorded as unreadable if
// the page or one of its records is lost. The key of an interior cell is the upper bound of its child's rowids. A key
// that is out of order is ignored, which only makes the ranges wider.
void BtreeReader::descend(Walk& walk, PageNumber number, RowidRange range, int depth) {
  const std::string bytes = file_.read(number);
  const std::optional<BtreePage> page = parse_tree_page(bytes, number == 1);
  if (!page || depth > kMaxTreeDepth || is_page_used_[number] || !walk.belongs_to_tree(number, *page)) {
    walk.unreadable_parts.add(range);
    walk.unreadable_parts.pages.insert(number);
    return;
  }
  is_page_used_[number] = true;
  if (walk.visit && page->has_records() && !read_records(number, *page, walk.visit)) walk.unreadable_parts.add(range);
  if (page->is_leaf) return;
  for (const BtreeCell& cell : page->cells) {
    const bool is_in_order = cell.is_intact && cell.rowid > range.after && cell.rowid <= range.last;
    const std::int64_t last = page->has_rowids && is_in_order ? cell.rowid : range.last;
    descend(walk, cell.child_page, {range.after, last}, depth + 1);
    if (page->has_rowids && is_in_order) range.after = last;
  }
  descend(walk, page->rightmost_child, range, depth + 1);
}

void BtreeReader::visit_orphan_pages(const PagePredicate& take) {
  if (page_uses_.empty()) page_uses_ = file_.page_uses();
  for (PageNumber number = 2; number <= file_.page_count(); ++number) {
    if (is_page_used_[number] || page_uses_[number] == PageUse::free) continue;
    const std::string bytes = file_.read(number);
    const std::optional<BtreePage> page = parse_tree_page(bytes, false);
    if (page && page->has_records() && !page->cells.empty()) is_page_used_[number] = take(number, *page);
  }
}

}  // namespace waybill::sqlite::salvage
