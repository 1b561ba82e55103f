"""Finds the guards of a statement: the conditions that its WHERE, ON, HAVING and WHEN are made of."""

import re

TOKEN = re.compile(r"/\*.*?\*/|'[^']*'|\{[^}]*\}|[\w.?]+|<>|<<|>>|<=>|[<>]=|\S")
CLAUSES = {"WHERE", "ON", "HAVING", "WHEN"}
ENDS = CLAUSES | {"ORDER", "GROUP", "LIMIT", "UNION", "FOR", "LOCK", "THEN", "SET", "JOIN", "LEFT", "RETURNING", ")",
                  ";", "OFFSET"}
OFF_BY_ONE = {"<": "<=", "<=": "<", ">": ">=", ">=": ">"}


def outermost(tokens):
    """(place, word) of what is outside brackets and CASE, those that open included."""
    depth = 0
    for at, token in enumerate(tokens):
        if depth == 0:
            yield at, token[0]
        depth += (token[0] in ("(", "CASE")) - (token[0] in (")", "END"))


def split(tokens, operator):
    parts, begin, between = [], 0, False
    for at, word in outermost(tokens):
        if word == operator and not between:
            parts.append(tokens[begin:at])
            begin = at + 1
        between = word == "BETWEEN" or (between and word != "AND")
    return [*parts, tokens[begin:]]


def guards(tokens, joined_by="AND"):
    """(tokens, the operator that joins it to its neighbours) of each guard of a condition, nested ones too."""
    if [word for _, word in outermost(tokens)] == ["("] and tokens[1][0] != "SELECT":
        yield from guards(tokens[1:-1], joined_by)
        return
    yield tokens, joined_by
    for operator in ("OR", "AND"):
        if len(parts := split(tokens, operator)) > 1:
            for part in parts:
                yield from guards(part, operator)
            return


def mutants(text):
    """{what is wrong: the statement with that fault}: each guard left out, and each bound off by one."""
    found = {}

    def add(name, first, last, replacement):
        while name in found:
            name += " (again)"
        found[name] = text[:first.start()] + replacement + text[last.end():]

    tokens = [token for token in TOKEN.finditer(text) if not token[0].startswith("/*")]
    for at, token in enumerate(tokens):
        rest = tokens[at + 1:]
        if token[0] not in CLAUSES or rest[0][0] in ("CONFLICT", "DUPLICATE"):
            continue
        end = next((place for place, word in outermost(rest) if word in ENDS), len(rest))
        for guard, joined_by in guards(rest[:end]):
            words = text[guard[0].start():guard[-1].end()]
            # The guard stays in the text, and so do its parameters.
            add(f"without {words}", guard[0], guard[-1],
                f"(({words}) {'OR true' if joined_by == 'AND' else 'AND false'})")
            if len(split(guard, "AND")) == len(split(guard, "OR")) == 1:
                for place, word in outermost(guard):
                    if word in OFF_BY_ONE:
                        add(f"bound of {words}", guard[place], guard[place], OFF_BY_ONE[word])
    return found
