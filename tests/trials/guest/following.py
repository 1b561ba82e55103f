"""The application's life beside a relay that follows the log into a file."""

import json
import re

from tests.trials.guest.hosts import changed, name_of, run
from tests.trials.guest.life import Life, now_and_then

LOSS = "may be lost"


class FollowedLife(Life):
    """`store` is the URL of the log. What a step says of `init` and of triggers does not concern it."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.followed = None  # The URL of the source that has a position.

    def live(self, server, replicating):
        super().live(None if self.step.replicates else replicating.with_log(), replicating)

    def new_user(self):
        url = super().new_user()
        self.do({"mysql": "GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO {user}",
                 "postgres": "ALTER ROLE {user} REPLICATION"})
        return url

    def configure(self):
        """A source whose application moves is read to its end and removed, as docs/concepts/log.md says."""
        place = changed(self.store, user="anybody")
        if self.followed not in (None, place):
            self.retire()
        self.followed = place if self.has_waybill else None
        mapping = "[source.table]\n" + self.layout.mapping.format(**self.names) if self.layout.mapping else ""
        url = changed(self.store, slot=name_of(self.store))
        (self.folder / "waybill.toml").touch(mode=0o600)
        (self.folder / "waybill.toml").write_text(
            f'store = "sqlite:{self.folder}/events.db"\n[[source]]\nurl = {json.dumps(url)}\n{mapping}')

    def retire(self):
        for flag in "--drain", "--remove":
            status, said = self.waybill("consume", flag)
            assert status == 0, f"consume {flag} ended with {status}: {said}"

    def init(self):
        if self.has_waybill and not self.layout.mapping:
            run(self.options.waybill, "init", "--store", self.store)
        super().init()

    def start_relay(self):
        """A new source has only the rows that are still in the table, so it begins before any is written."""
        said = self.waybill("consume", "--drain")[1] if self.has_waybill else ""
        if asked := re.search(r"as the table's owner: (CREATE .*?\))", said):
            self.admin(asked[1])
            self.waybill("consume", "--drain")
        super().start_relay()

    def says_why(self, complaint):
        return LOSS in complaint or (self.step.cause and super().says_why(complaint))

    def settle(self):
        """Every committed event arrives, or `check` says why not. Only a loss that is told may cost deleted rows."""
        if not self.has_waybill:
            return
        self.await_events(unless=now_and_then(lambda: self.says_why(self.complaint())))
        if self.missing() and LOSS not in self.complaint():
            self.do(self.step.cure)
        if LOSS in self.complaint():
            self.gone = self.missing() & self.deleted
        self.write()
        self.await_events()
        complaint = self.lasting_complaint(lambda said: LOSS in said and "failing" not in said)
        assert not complaint or LOSS in complaint, f"check still fails: {complaint}"
        assert self.relay.process.poll() is None, "the relay has ended"
