#include "service/source_threads.hpp"

namespace waybill {

SourceThreads::SourceThreads(const StorePlan& plan, bool drain) {
  for (const Source& open : plan.served.sources)
    sources_.push_back(open({plan.served.store, plan.log, plan.options.wrap_store, drain}));
}

SourceThreads::~SourceThreads() {
  stop();
  wait();
}

void SourceThreads::start(const std::function<void()>& on_error) {
  for (const auto& source : sources_)
    threads_.emplace_back([this, &source = *source, on_error] {
      try {
        source.run();
      } catch (...) {
        std::unique_lock lock(mutex_);
        if (!error_) error_ = std::current_exception();
        lock.unlock();
        on_error();
      }
    });
}

void SourceThreads::stop() noexcept {
  for (const auto& source : sources_) source->stop();
}

std::exception_ptr SourceThreads::wait() {
  for (std::thread& thread : threads_) thread.join();
  threads_.clear();
  return error_;
}

std::vector<SourceStatus> SourceThreads::status() const {
  std::vector<SourceStatus> all;
  all.reserve(sources_.size());
  for (const auto& source : sources_) all.push_back(source->status());
  return all;
}

}  // namespace waybill
