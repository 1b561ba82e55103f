#pragma once
// The baseline for MySQL: a competent hand-written loop with the customary indexes, on one connection at READ
// COMMITTED. It inserts a batch with one statement, claims with SELECT … FOR UPDATE SKIP LOCKED in index order and an
// UPDATE by id, and settles row by row. Each of the three is one transaction.

#include "baselines/mysql_client.hpp"
#include "loop.hpp"

namespace waybill::bench {

class NaiveMysqlLoop final : public OutboxLoop {
 public:
  explicit NaiveMysqlLoop(const Url& database) : client_(database) {}
  static void create(const Url& database);

  void append(std::span<const NewEvent> events) override;
  std::size_t relay_batch(std::size_t limit) override;
  void finish() override {}

 private:
  MysqlClient client_;
};

}  // namespace waybill::bench
