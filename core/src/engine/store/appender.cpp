#include "waybill/appender.hpp"

#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>
#include <vector>

#include "base/utf8.hpp"
#include "core/internal/checked_event.hpp"
#include "core/internal/memory_budget.hpp"
#include "core/internal/ordered_append.hpp"
#include "core/internal/store_requests.hpp"
#include "core/internal/threads.hpp"

namespace waybill {
namespace {

struct Waiting {
  detail::CheckedEvent event;
  std::function<void(AppendAnswer)> answer;
  bool joined{false};                       ///< goes into the same transaction as the one in front of it
  detail::RefusedEvents* refused{nullptr};  ///< It belongs to the event's group, which `answer` keeps alive.
};

/// The answers of events that were given together.
struct Group {
  explicit Group(detail::Blocking blocking) : refused(blocking) {}

  detail::RefusedEvents refused;  ///< These are the events that the store has refused.
  std::vector<AppendAnswer> answers;
  std::size_t missing{0};
  std::function<void(std::vector<AppendAnswer>)> answered;

  void set(std::size_t at, AppendAnswer&& answer) {
    answers[at] = std::move(answer);
    if (--missing == 0) answered(std::move(answers));
  }
};

std::size_t queued_size(const NewEvent& event) {
  return event.event_payload.size() + (event.event_headers ? event.event_headers->size() : 0);
}

detail::CheckedEvent checked_or_named(NewEvent event, const Limits& limits) {
  const std::string number = event.event_no;
  try {
    return {std::move(event), limits};
  } catch (const InvalidEvent& error) {
    throw InvalidEvent(error.field(), "event '" + utf8::for_message(number) + "': " + error.what());
  }
}

}  // namespace

struct Appender::Impl {
  std::unique_ptr<IEventRepository> repository;
  AppenderOptions options;
  std::mutex mutex;
  std::condition_variable filled;
  std::condition_variable drained;
  std::deque<Waiting> queue;
  std::size_t queue_bytes{0};
  bool ending{false};
  std::thread writer;

  [[nodiscard]] bool is_full() const {
    return queue.size() >= options.max_queue || queue_bytes >= options.max_queue_bytes;
  }
  void enqueue(Waiting&& waiting) {
    queue.push_back(std::move(waiting));
    queue_bytes += queued_size(queue.back().event.get());
  }
  [[nodiscard]] std::vector<Waiting> take_batch();
  [[nodiscard]] detail::Blocking blocking() const {
    return options.refusal_blocks ? detail::Blocking::aggregate : detail::Blocking::none;
  }
  void write(std::span<const NewEvent> events, std::span<Waiting> waiting);
  void run();
};

// Empty: the end.
std::vector<Waiting> Appender::Impl::take_batch() {
  std::unique_lock lock(mutex);
  filled.wait(lock, [&] { return ending || !queue.empty(); });
  if (options.linger > Duration{0} && !ending)
    filled.wait_for(lock, options.linger, [&] { return ending || is_full() || queue.size() >= options.max_batch; });
  std::vector<Waiting> batch;
  while (!queue.empty() && (batch.size() < options.max_batch || queue.front().joined)) {
    queue_bytes -= queued_size(queue.front().event.get());
    batch.push_back(std::move(queue.front()));
    queue.pop_front();
  }
  drained.notify_all();
  return batch;
}

void Appender::Impl::write(std::span<const NewEvent> events, std::span<Waiting> waiting) {
  std::size_t answered = 0;
  try {
    detail::append_in_order(*repository,
                            {events, blocking(), [&](std::size_t at) { return waiting[at].refused; },
                             [&](std::size_t, AppendAnswer answer) { waiting[answered++].answer(std::move(answer)); }});
  } catch (...) {
    for (Waiting& one : waiting.subspan(answered)) one.answer(std::current_exception());
  }
}

void Appender::Impl::run() {
  for (;;) {
    std::vector<Waiting> batch = take_batch();
    if (batch.empty()) return;
    detail::CheckedBatch checked;
    for (Waiting& waiting : batch) checked.add(std::move(waiting.event));
    const detail::CheckedBatch::Proof proof(checked);
    write(checked.events(), batch);
  }
}

Appender::Appender(std::unique_ptr<IEventRepository> repository, AppenderOptions options)
    : impl_(std::make_unique<Impl>()) {
  impl_->repository = std::move(repository);
  impl_->options = options;
  impl_->options.max_queue_bytes = queue_budget(options.max_queue_bytes);
  impl_->writer = detail::start_thread([impl = impl_.get()] { impl->run(); });
}

Appender::~Appender() {
  {
    const std::lock_guard lock(impl_->mutex);
    impl_->ending = true;
  }
  impl_->filled.notify_all();
  impl_->writer.join();
}

AppendResult Appender::append(NewEvent event) { return submit(std::move(event)).get(); }

std::future<AppendResult> Appender::submit(NewEvent event) {
  detail::CheckedEvent checked = checked_or_named(std::move(event), impl_->options.limits);
  const auto promise = std::make_shared<std::promise<AppendResult>>();
  std::future<AppendResult> result = promise->get_future();
  const auto keep = [promise, number = checked.get().event_no](AppendAnswer answer) {
    auto* const written = std::get_if<AppendResult>(&answer);
    if (written == nullptr)
      promise->set_exception(std::get<std::exception_ptr>(answer));
    else if (written->status == AppendStatus::conflict)
      promise->set_exception(std::make_exception_ptr(conflict_of(number, *written)));
    else
      promise->set_value(std::move(*written));
  };
  {
    std::unique_lock lock(impl_->mutex);
    impl_->drained.wait(lock, [&] { return !impl_->is_full(); });
    impl_->enqueue({std::move(checked), keep});
  }
  impl_->filled.notify_one();
  return result;
}

bool Appender::try_submit(std::vector<NewEvent> events, std::function<void(std::vector<AppendAnswer>)> answered) {
  const auto group = std::make_shared<Group>(impl_->blocking());
  group->answers.resize(events.size());
  group->answered = std::move(answered);
  std::vector<Waiting> taken;
  detail::RefusedEvents invalid(impl_->blocking());
  for (std::size_t at = 0; at < events.size(); ++at) {
    try {
      // An event's own fault is told first, so that the writer can correct all at once.
      detail::CheckedEvent checked(std::move(events[at]), impl_->options.limits);
      if (invalid.blocks(checked.get()))
        group->answers[at] = std::make_exception_ptr(detail::BlockedEvent{});
      else
        taken.push_back({std::move(checked), [group, at](AppendAnswer answer) { group->set(at, std::move(answer)); },
                         !taken.empty(), events.size() > 1 ? &group->refused : nullptr});
    } catch (const InvalidEvent&) {
      invalid.add(events[at]);  // It was not moved from.
      group->answers[at] = std::current_exception();
    }
  }
  group->missing = taken.size();
  if (taken.empty()) {
    group->answered(std::move(group->answers));
    return true;
  }
  {
    const std::lock_guard lock(impl_->mutex);
    if (impl_->is_full()) return false;
    for (Waiting& waiting : taken) impl_->enqueue(std::move(waiting));
  }
  impl_->filled.notify_one();
  return true;
}

}  // namespace waybill
