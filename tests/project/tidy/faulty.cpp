// `waybill_faulty address|undefined|thread` does what that sanitizer must report: for run_suite_test.py.

#include <climits>
#include <string_view>
#include <thread>
#include <vector>

int main(int count, char** words) {
  const std::string_view sanitizer = words[count - 1];
  std::vector<int> numbers{INT_MAX};
  volatile int* number = numbers.data();
  if (sanitizer == "address") return number[count];
  if (sanitizer == "undefined") return *number + count;
  const auto write = [&] {
    for (int turn = 0; turn < 100'000; ++turn) *number = turn;
  };
  std::thread other(write);
  write();
  other.join();
}
