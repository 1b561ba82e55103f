// Runs each source of a store (a broker's topic or queue, or a database's log) on a thread of its own, and keeps the
// first error that ends one.

#include "service/source_threads.hpp"

#include <algorithm>

#include "core/internal/threads.hpp"

namespace waybill {

SourceThreads::SourceThreads(const StorePlan& plan, bool drain) : log_(plan.log), is_drain_(drain) {
  for (const Source& open : plan.served.sources)
    sources_.push_back(open({plan.served.store, plan.log, plan.options.wrap_store, drain}));
}

SourceThreads::~SourceThreads() {
  stop();
  wait();
}

void SourceThreads::start(const std::function<void()>& on_error) {
  running_sources_ = sources_.size();
  for (const auto& source : sources_) source->prepare();
  for (const auto& source : sources_)
    threads_.push_back(detail::start_thread([this, &source = *source, on_error] {
      try {
        source.run();
        --running_sources_;
      } catch (...) {
        --running_sources_;
        if (!is_failure(std::current_exception())) return;
        std::unique_lock lock(mutex_);
        if (!first_error_) first_error_ = std::current_exception();
        lock.unlock();
        on_error();
      }
    }));
}

// A stop ends a source's wait for its store, which is no failure: a reload or a restart must go on.
bool SourceThreads::is_failure(const std::exception_ptr& error) const {
  try {
    std::rethrow_exception(error);
  } catch (const StorageError& of_store) {
    if (is_drain_ || !is_stopped_ || !waiting_helps(of_store.code())) return true;
    if (log_)
      log_(LogLevel::warning,
           std::string("a source stopped with messages neither stored nor acknowledged: ") + of_store.what());
    return false;
  } catch (...) {
    return true;
  }
}

void SourceThreads::stop() noexcept {
  is_stopped_ = true;
  for (const auto& source : sources_) source->stop();
}

std::exception_ptr SourceThreads::wait() {
  for (std::thread& thread : threads_) thread.join();
  threads_.clear();
  return first_error_;
}

void SourceThreads::finish() noexcept {
  for (const auto& source : sources_) source->finish();
}

std::function<bool()> SourceThreads::may_deliver() const {
  if (sources_.empty()) return {};
  return [this] {
    return std::all_of(sources_.begin(), sources_.end(), [](const auto& one) { return one->allows_delivery(); });
  };
}

std::vector<SourceStatus> SourceThreads::status() const {
  std::vector<SourceStatus> all;
  all.reserve(sources_.size());
  for (const auto& source : sources_) all.push_back(source->status());
  return all;
}

}  // namespace waybill
