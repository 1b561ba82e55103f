"""The generated cases cover every pair that is not declared infeasible."""

import itertools
import unittest

from tests.trials.soak.cases import EXCLUDED, VALUES, case_of, covering_cases, fits, name_of
from tests.trials.soak.factors import EXISTING_TABLES, FACTORS, INFEASIBLE, LONG_CASES, PREFERRED
from tests.trials.soak.incidents import INCIDENTS
from tests.trials.soak.logs import LOGS
from tests.trials.soak.producers import STYLES
from tests.trials.soak.receivers import RECEIVERS
from tests.trials.soak.stores import ZONES
from tests.trials.soak.tables import EXISTING

ALL = [value for values in VALUES for value in values]
SETS = {seed: covering_cases(seed) for seed in (1, 2)}


class Cases(unittest.TestCase):
    def test_every_feasible_pair_of_factor_values_is_covered_by_a_case(self):
        for cases, (ones, others) in itertools.product(SETS.values(), itertools.combinations(VALUES, 2)):
            for pair in map(frozenset, itertools.product(ones, others)):
                self.assertEqual(any(pair <= case for case in cases), pair not in EXCLUDED, sorted(pair))

    def test_a_case_has_one_value_per_factor_and_can_be_rebuilt_from_its_name(self):
        for case in SETS[1]:
            self.assertEqual([len(case.intersection(values)) for values in VALUES], [1] * len(VALUES))
            self.assertEqual(case_of(name_of(case)), case)

    def test_the_same_seed_gives_the_same_cases(self):
        self.assertEqual(covering_cases(1), SETS[1])
        self.assertNotEqual(SETS[1], SETS[2])

    def test_the_cases_that_ci_runs_cover_every_factor_value(self):
        self.assertEqual(set().union(*SETS[1][:25]), set(ALL))

    def test_an_invalid_case_name_is_refused_with_the_reason(self):
        for name, reason in [("oracle", "no factor"), ("sqlite,device", "second"), ("mariadb,drop", "has bounds")]:
            self.assertRaisesRegex(ValueError, reason, case_of, name)

    def test_the_lists_of_infeasible_and_preferred_cases_use_only_known_values(self):
        self.assertEqual(len(ALL), len(set(ALL)))
        lists = [*(f"{ones} {others}" for ones, others, _ in INFEASIBLE), *PREFERRED]
        self.assertLessEqual(set(" ".join(lists).split()), set(ALL))
        for name in LONG_CASES:
            self.assertTrue(fits("kill", case_of(name)))

    def test_every_factor_value_has_an_implementation(self):
        for factor, table in {"zone": ZONES, "writes": STYLES, "transport": RECEIVERS, "incident": INCIDENTS}.items():
            self.assertEqual(set(FACTORS[factor].split()), set(table))
        self.assertEqual(set(EXISTING_TABLES.split()), set(EXISTING))
        self.assertEqual(set(FACTORS["source"].split()), {"no-source", "source", *LOGS})


if __name__ == "__main__":
    unittest.main()
