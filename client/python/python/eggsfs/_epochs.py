"""The epoch that a training process shares with its `DataLoader` workers.

Workers get a copy of the dataset, usually a new one for each epoch. So the count of epochs lives
outside the object, in an unnamed local file.

**Invariant:** all workers of one pass over a loader get the same epoch.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import tempfile
import weakref
from collections.abc import Iterator
from multiprocessing import context, reduction
from typing import Any

#: Most passes that wait for a worker. A pass stays for ever if a worker dies before it joins.
PASSES_MAX = 64


class SharedEpoch:
    """Forked and spawned processes share the state. Any other copy gets its own."""

    def __init__(self, state: dict[str, Any] | None = None) -> None:
        with tempfile.TemporaryFile(prefix="eggsfs-") as file:
            self._adopt(os.dup(file.fileno()))
        self._store(state or {"next": 0, "is_resumed": False, "has_workers": False, "passes": []})

    def reset(self, epoch: int, *, is_resumed: bool) -> None:
        """Sets the epoch of the next pass. `is_resumed` says that a part of it is over already."""
        with self._lock() as state:
            state.update(next=epoch, is_resumed=is_resumed, has_workers=False)

    def continue_after(self, epoch: int) -> None:
        """Records that workers have begun an epoch of their own choice."""
        with self._lock() as state:
            state.update(next=epoch + 1, is_resumed=False, has_workers=True)

    def epoch_after_workers(self) -> int | None:
        """Returns the next epoch if workers have begun one since `reset`."""
        with self._lock() as state:
            return int(state["next"]) if state["has_workers"] else None

    def join(self, name: str, worker: int, workers: int) -> int | None:
        """Returns the epoch of the named pass, or None if a part of that epoch is over already.

        The first worker of a pass takes the next epoch.
        """
        with self._lock() as state:
            if state["is_resumed"]:
                return None
            passes = state["passes"]
            # A name repeats if the program seeds torch alike for each epoch.
            found = next((one for one in passes if one["name"] == name and worker in one["missing"]), None)
            if found is None:
                found = {"name": name, "epoch": state["next"], "missing": list(range(workers))}
                passes.append(found)
                state.update(next=state["next"] + 1, has_workers=True)
            found["missing"].remove(worker)
            state["passes"] = [one for one in passes if one["missing"]][-PASSES_MAX:]
            return int(found["epoch"])

    def __reduce__(self) -> Any:
        if context.get_spawning_popen() is not None:
            return _attach, (reduction.DupFd(self._descriptor),)
        with self._lock() as state:
            return SharedEpoch, (state,)

    def _adopt(self, descriptor: int) -> None:
        self._descriptor = descriptor
        weakref.finalize(self, os.close, descriptor)

    @contextlib.contextmanager
    def _lock(self) -> Iterator[dict[str, Any]]:
        """Yields the state and stores it afterwards. The lock ends with a killed worker."""
        fcntl.lockf(self._descriptor, fcntl.LOCK_EX)
        try:
            state = json.loads(os.pread(self._descriptor, os.fstat(self._descriptor).st_size, 0))
            yield state
            self._store(state)
        finally:
            fcntl.lockf(self._descriptor, fcntl.LOCK_UN)

    def _store(self, state: dict[str, Any]) -> None:
        # Padding replaces a longer state in one write.
        text = json.dumps(state).ljust(os.fstat(self._descriptor).st_size)
        os.pwrite(self._descriptor, text.encode(), 0)


def _attach(duplicate: Any) -> SharedEpoch:
    shared = SharedEpoch.__new__(SharedEpoch)
    shared._adopt(duplicate.detach())
    return shared
