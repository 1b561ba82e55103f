"""The books find each fault that they are to find."""

import unittest

from traffic import PADDING, Books, Events


def payload(number):
    return f'{{"n":{number},"padding":"{PADDING}"}}'.encode()


def books_of(*arrivals):
    books = Books(Events(aggregates=2))
    for arrival in arrivals:
        books.add(arrival if isinstance(arrival, bytes) else payload(arrival))
    return books


class BooksTest(unittest.TestCase):
    def test_a_lost_unknown_or_changed_event(self):
        self.assertEqual(books_of(0, 2).faults(range(2)), ["1 lost, such as 1", "1 unknown, such as 2"])
        self.assertEqual(books_of(0, b"{}").faults(range(1)), ["1 changed, such as b'{}'"])

    def test_order_counts_within_an_aggregate_and_for_first_arrivals(self):
        self.assertEqual(books_of(2, 1, 0).faults(range(3)), ["1 out of order, such as 0"])
        books = books_of(1, 0, 2, 0)
        self.assertEqual((books.faults(range(3)), books.repeated), ([], 1))

    def test_half_a_line_is_no_delivery_and_hides_none(self):
        self.assertEqual(books_of(payload(0)[:30] + payload(1)).faults(range(2)), ["1 lost, such as 0"])


if __name__ == "__main__":
    unittest.main()
