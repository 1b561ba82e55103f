// bin/waybill of the portable archive: a static program that starts lib/waybill/waybill with the libraries beside it.
//
// The kernel finds a program's dynamic loader only by an absolute path, which an archive can't know. Executing the
// bundled loader would work, but /proc would then show the loader's name, file and arguments. Reloading, `--check` and
// users' own scripts rely on those. So the launcher does what execve() would: it maps the loader into its own process,
// builds an initial stack for it, and jumps to its entry point. The loader then behaves as if it had been run as
//
//   ld.so --library-path FOLDER --argv0 NAME lib/waybill/waybill ARGUMENTS...

#include <fcntl.h>
#include <link.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <span>

namespace {

using Path = std::array<char, PATH_MAX + 64>;
using Segment = ElfW(Phdr);
using MachineWord = std::uintptr_t;

// A tarball and a wheel of different releases may share /usr/local, so neither looks in the other's folder.
#ifdef WAYBILL_FOR_WHEEL
/// The first is in a wheel that is only unpacked, as in the cache to which uv links.
constexpr std::array kLibraryFolders{"data/libexec/waybill", "libexec/waybill"};
constexpr const char* kMissingLoaderAdvice = "install the wheel waybill-bin again, and link to its bin/waybill";
#else
constexpr std::array kLibraryFolders{"lib/waybill"};
constexpr const char* kMissingLoaderAdvice = "keep bin/ and lib/ of the archive together, and link to bin/waybill";
#endif

/// The exit status is the one that a shell gives for a program that can't be started.
[[noreturn]] void fail(const char* file, const char* advice) {
  std::fprintf(stderr, "waybill: can't use %s: %s; %s\n", file, std::strerror(errno), advice);
  ::_exit(127);
}

/// Returns the path of `name` beside the libraries. A symbolic link to the launcher leads there too.
Path bundled_file_path(const char* name) {
  Path own{};
  if (::readlink("/proc/self/exe", own.data(), PATH_MAX) < 0) fail("/proc/self/exe", "mount /proc");
  for (int level = 0; level < 2; ++level)
    if (char* slash = std::strrchr(own.data(), '/')) *slash = '\0';
  const std::size_t length = std::strlen(own.data());
  for (const char* folder : kLibraryFolders) {
    std::snprintf(own.data() + length, own.size() - length, "/%s/%s", folder, name);
    if (::access(own.data(), F_OK) == 0) break;
  }
  return own;
}

/// Returns the value for --library-path. The loader splits that value at `:` and `;`, which a folder's name may
/// contain, and expands $ORIGIN only afterwards, so $ORIGIN is the safe spelling. But the loader ignores $ORIGIN for a
/// program with capabilities (AT_SECURE), which therefore gets the real path.
const char* library_path(const Path& folder) {
  if (::getauxval(AT_SECURE) == 0) return "$ORIGIN";
  errno = EINVAL;
  if (std::strpbrk(folder.data(), ":;$") != nullptr)
    fail(folder.data(), "a program with capabilities needs a path without ':', ';' and '$'");
  return folder.data();
}

int protection_of(const Segment& segment) {
  return ((segment.p_flags & PF_R) != 0 ? PROT_READ : 0) | ((segment.p_flags & PF_W) != 0 ? PROT_WRITE : 0) |
         ((segment.p_flags & PF_X) != 0 ? PROT_EXEC : 0);
}

/// Maps one PT_LOAD segment into the zeroed, inaccessible range that is reserved at `base`. If the segment is longer in
/// memory than in the file (.bss), the rest of its last file page is cleared, and the reserved pages supply the
/// remaining zeros. Pages are mapped with their final rights, because systemd's MemoryDenyWriteExecute forbids
/// mprotect() to make them executable.
bool map_segment(char* base, const Segment& segment, int file) {
  const MachineWord page = ::getauxval(AT_PAGESZ);
  const MachineWord before = segment.p_vaddr % page;
  char* const begin = base + segment.p_vaddr - before;
  const MachineWord in_file = before + segment.p_filesz;
  const bool has_zeros = segment.p_memsz > segment.p_filesz;  // Only a data segment has them.
  if ((has_zeros && ::mprotect(begin, before + segment.p_memsz, protection_of(segment)) != 0) ||
      ::mmap(begin, in_file, protection_of(segment), MAP_PRIVATE | MAP_FIXED, file,
             static_cast<off_t>(segment.p_offset - before)) == MAP_FAILED)
    return false;
  if (has_zeros) std::memset(begin + in_file, 0, (page - in_file % page) % page);
  return true;
}

/// Maps the loader as the kernel would. Returns its entry point, or 0 with errno set.
MachineWord map_loader(int file) {
  ElfW(Ehdr) header{};
  std::array<Segment, 32> table{};
  errno = ENOEXEC;
  if (::pread(file, &header, sizeof header, 0) != sizeof header || std::memcmp(header.e_ident, ELFMAG, SELFMAG) != 0 ||
      header.e_phnum > table.size() ||
      ::pread(file, table.data(), sizeof table, static_cast<off_t>(header.e_phoff)) != sizeof table)
    return 0;
  const std::span segments(table.data(), header.e_phnum);
  MachineWord size = 0;
  for (const Segment& segment : segments)
    if (segment.p_type == PT_LOAD) size = std::max<MachineWord>(size, segment.p_vaddr + segment.p_memsz);
  void* const base = ::mmap(nullptr, size, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (base == MAP_FAILED) return 0;
  for (const Segment& segment : segments)
    if (segment.p_type == PT_LOAD && !map_segment(static_cast<char*>(base), segment, file)) return 0;
  return reinterpret_cast<MachineWord>(base) + header.e_entry;
}

[[noreturn]] void jump_to_entry_point(MachineWord entry, const MachineWord* stack) {
#if defined(__x86_64__)
  asm volatile("mov %1, %%rsp; jmp *%0" : : "r"(entry), "r"(stack) : "memory");
#elif defined(__aarch64__)
  asm volatile("mov sp, %1; br %0" : : "r"(entry), "r"(stack) : "memory");
#elif defined(__arm__)
  asm volatile("mov sp, %1; bx %0" : : "r"(entry), "r"(stack) : "memory");
#else
#error "The portable archive is for amd64, arm64 and armhf."
#endif
  __builtin_unreachable();
}

}  // namespace

int main(int argc, char** argv) {
  const Path loader = bundled_file_path("ld.so");
  const Path program = bundled_file_path("waybill");
  const int file = ::open(loader.data(), O_RDONLY | O_CLOEXEC);
  if (file < 0) fail(loader.data(), kMissingLoaderAdvice);
  const MachineWord entry = map_loader(file);
  if (entry == 0) fail(loader.data(), "the file is damaged, or its file system is mounted with noexec");
  ::close(file);

  const Path folder = bundled_file_path("");
  const char* const name = argc > 0 ? argv[0] : "waybill";
  const std::array options{loader.data(), "--library-path", library_path(folder), "--argv0", name, program.data()};

  // The kernel has left the arguments, the environment and the auxiliary vector one after the other on the stack.
  const auto* const given = reinterpret_cast<const MachineWord*>(argv + std::min(argc, 1));
  const auto* given_end = reinterpret_cast<const MachineWord*>(argv + argc + 1);
  while (*given_end++ != 0) continue;
  // For a program with capabilities the C library has removed variables such as TMPDIR, which leaves a gap of zeros.
  const MachineWord* vector = given_end;
  while (*vector == 0) ++vector;
  const MachineWord* end = vector;
  while (*end != AT_NULL) end += 2;
  end += 2;

  // The new stack holds argc, `options`, the user's arguments without argv[0], a null, the environment, a null, and the
  // auxiliary vector. `given` to `given_end` covers the middle part, from the user's arguments to the second null.
  constexpr unsigned kStackAlignmentBits = 128;
  const std::size_t words = 1 + options.size() + static_cast<std::size_t>(end - given);
  auto* const stack =
      static_cast<MachineWord*>(__builtin_alloca_with_align(words * sizeof(MachineWord), kStackAlignmentBits));
  stack[0] = options.size() + static_cast<MachineWord>(std::max(argc, 1) - 1);
  std::memcpy(stack + 1, options.data(), sizeof options);
  MachineWord* const copy_end = std::copy(vector, end, std::copy(given, given_end, stack + 1 + options.size()));
  // If AT_ENTRY is the loader's own entry point, the loader concludes that it was run as a command, and reads its
  // options.
  for (MachineWord* pair = copy_end - (end - vector); pair != copy_end; pair += 2)
    if (pair[0] == AT_ENTRY) pair[1] = entry;
  jump_to_entry_point(entry, stack);
}
