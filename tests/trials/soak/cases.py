"""Makes, from a seed, a set of cases in which every feasible pair of values occurs."""

import itertools
import random

from tests.trials.soak.factors import FACTORS, INFEASIBLE, PREFERRED

VALUES = [values.split() for values in FACTORS.values()]
EXCLUDED = {frozenset(pair): reason for ones, others, reason in INFEASIBLE
            for pair in itertools.product(ones.split(), others.split())}
CANDIDATES = 8  # The best of so many is the next case. More would save few cases.


def pairs_of(values):
    return {frozenset(pair) for pair in itertools.combinations(values, 2)}


def feasible_pairs():
    return {frozenset(pair) for ones, others in itertools.combinations(VALUES, 2)
            for pair in itertools.product(ones, others)} - EXCLUDED.keys()


def fits(value, others):
    return not any(frozenset((value, other)) in EXCLUDED for other in others)


def name_of(case):
    """The store, and every other value that is no default."""
    return ",".join(value for values in VALUES for value in values
                    if value in case and (values is VALUES[0] or value != values[0]))


def case_of(name):
    """The inverse of name_of(). Raises ValueError with the reason if there is no such case."""
    given = set(name.split(","))
    if unknown := given.difference(*VALUES):
        raise ValueError(f"no factor has the value {min(unknown)!r}")
    case = frozenset(next((value for value in values if value in given), values[0]) for values in VALUES)
    if given - case:
        raise ValueError(f"{min(given - case)} is the second value of its factor")
    for pair in pairs_of(case) & EXCLUDED.keys():
        raise ValueError(f"{' and '.join(sorted(pair))} exclude each other: {EXCLUDED[pair]}")
    return case


def complete(chosen, factors, uncovered, chance):
    """Adds a value of each of the factors, or returns None if none fit."""
    if not factors:
        return chosen

    def rank(value):
        gain = sum(frozenset((value, other)) in uncovered for other in chosen)
        return -gain, value not in PREFERRED, chance.random()

    for value in sorted((value for value in factors[0] if fits(value, chosen)), key=rank):
        if case := complete(chosen | {value}, factors[1:], uncovered, chance):
            return case
    return None


def best_case_with(values, uncovered, chance):
    others = [factor for factor in VALUES if values.isdisjoint(factor)]
    candidates = [complete(values, chance.sample(others, len(others)), uncovered, chance) for _ in range(CANDIDATES)]
    if not all(candidates):
        raise ValueError(f"no case can have {sorted(values)}: declare that as infeasible")
    return max(candidates, key=lambda case: len(pairs_of(case) & uncovered))


def covering_cases(seed):
    """Each case begins with the value that lacks most partners, so a short prefix has every value already."""
    chance = random.Random(seed)
    uncovered, cases = feasible_pairs(), []
    while uncovered:
        open_pairs = sorted(sorted(pair) for pair in uncovered)
        values = [value for pair in open_pairs for value in pair]
        rarest = max(sorted(set(values)), key=values.count)
        pair = chance.choice([pair for pair in open_pairs if rarest in pair])
        cases.append(best_case_with(frozenset(pair), uncovered, chance))
        uncovered -= pairs_of(cases[-1])
    return cases
