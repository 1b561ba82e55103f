"""The program of one language that does what it is told. README.md has the protocol."""

import json
import os
import subprocess
from pathlib import Path

from tests.support.testkit import PATIENCE

LANGUAGES = ("cpp", "java", "python", "node", "go")


class Agent:
    def __init__(self, language, work, **environment):
        """For C++, `work` is the program itself."""
        self.command = [work] if language == "cpp" else [Path(__file__).parent / language / "run", "agent", work]
        self.language, self.environment = language, {**os.environ, **environment}
        self.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def start(self):
        self.process = subprocess.Popen(self.command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8",
                                        env=self.environment)

    def stop(self):
        self.process.stdin.close()
        try:
            self.process.wait(timeout=PATIENCE)
        finally:
            self.process.kill()
            self.process.stdout.close()

    def ask(self, op, **members):
        self.send(op, **members)
        return self.answer(op)

    def send(self, op, **members):
        """Asks without waiting. answer() must follow."""
        print(json.dumps({"op": op, **members}), file=self.process.stdin, flush=True)

    def answer(self, op="a call"):
        line = self.process.stdout.readline()
        assert line, f"the agent for {self.language} ended during {op}"
        return json.loads(line)

    def do(self, op, **members):
        """Like ask(), for what must not fail."""
        answer = self.ask(op, **members)
        assert "error" not in answer and "invalid" not in answer, f"{self.language}, {op}: {answer}"
        return answer

    def append_alone(self, event):
        self.do("begin")
        answer = self.ask("append", event=event)
        self.do("commit")
        return answer
