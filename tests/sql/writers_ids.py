"""What `doctor` and `check` say of ids that the writers give. own_tables_test.py runs these on each database."""

OUTBOX = "biz_outbox_event"


class WritersIds:
    def test_explicit_ids_that_contradict_the_order_of_writing_fail_the_check_for_a_day(self):
        self.waybill("init")
        self.insert("first", id=9 << 50, create_time=self.time(0.1), publish_status=2)
        self.insert("backdated", create_time=self.time(0.05), publish_status=2)
        self.insert("of another", id=7 << 50, aggregate_id="2", create_time=self.time(0.2), publish_status=2)
        self.assertEqual(self.findings(), {})
        self.insert("second", id=8 << 50, create_time=self.time(0.3), publish_status=2)
        self.assertRegex(self.findings()["id-order"], "second of ORDER 1 was written after first.*Snowflake")
        self.assertRegex(self.waybill("check", status=1).stdout, "second of ORDER 1 was written after first")
        self.sql(f"UPDATE {OUTBOX} SET create_time = '{self.time(-24 * 3600)}' WHERE event_no = 'second'")
        self.assertEqual(self.findings(), {})

    def test_doctor_warns_when_auto_increment_ids_are_mixed_with_snowflake_ids(self):
        self.waybill("init")
        for number, own_id in (("first", 9 << 50), ("twin", (9 << 50) + 1), ("own", (9 << 50) + (1 << 22))):
            self.insert(number, id=own_id, create_time=self.time(0.1), publish_status=2)
        self.assertEqual(self.findings(), {})
        self.insert("given", id=(9 << 50) + (1 << 22) + 1, create_time=self.time(5), publish_status=2)
        self.assertRegex(self.findings()["mixed-ids"], "event own has an id of its writer's own.* id of given")
