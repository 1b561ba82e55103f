#pragma once

#include <functional>

#include "support/forwarding_tables.hpp"

namespace waybill::simulation {

/// A store's tables of subscriptions, whose transactions and waits go through the hooks first.
class HookedTables final : public test::ForwardingTables {
 public:
  struct Hooks {
    std::function<void(const Task& transaction)> read;
    std::function<void(const Task& transaction)> write;
    std::function<void()> before_wait;
  };

  HookedTables(ISubscriptionTables& inner, Hooks hooks) : ForwardingTables(inner), hooks_(std::move(hooks)) {}

  void read(const Task& task) override {
    hooks_.read([&] { inner_.read(task); });
  }
  void write(const Task& task) override {
    hooks_.write([&] { inner_.write(task); });
  }
  void wait(Duration timeout) override {
    hooks_.before_wait();
    inner_.wait(timeout);
  }

 private:
  Hooks hooks_;
};

}  // namespace waybill::simulation
