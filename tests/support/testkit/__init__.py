"""What the Python tests share: one way to wait, one patience and one HTTP receiver.

Scripts are run directly, so a module that imports this package first appends tests/support to sys.path. In a folder
with many tests the module that they share does so, and passes the names on.
"""

from .receiver import Receiver, Reply
from .waiting import PATIENCE, SLOWNESS, WaitedInVain, eventually, rounds

__all__ = ["PATIENCE", "SLOWNESS", "Receiver", "Reply", "WaitedInVain", "eventually", "rounds"]
