"""Reads the commands and statements out of printed advice."""

import re

_STATEMENT = r"\b(?:GRANT|ALTER|ANALYZE|CREATE|DROP|UPDATE|VACUUM|SELECT|SET|START|RESET) .*?(?=; |, and |, o[nr] |$)"
_STEP = re.compile(rf"`(waybill [^`]*)`|((?:^|(?<=: ))(?:waybill \w+ --|sqlite3 ).*|{_STATEMENT})")


def steps_of(advice):
    """Returns them in their order. A statement begins with a capital, and a command for the shell does not."""
    return [quoted or bare for quoted, bare in _STEP.findall(advice)]


def grants_of(findings, names=("rights", "trigger-rights")):
    """Returns the GRANTs of those findings of `doctor --json` that have one of these names."""
    return [step for one in findings if one["name"] in names for step in steps_of(one["advice"] or one["detail"])
            if step.startswith("GRANT")]
