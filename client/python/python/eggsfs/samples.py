"""Samples for training: in an order that is shuffled, divided among workers, and can be resumed.

Samples are ranges of files. A block of them is read at once, so that a shuffled epoch costs few
round trips. Blocks come in random order. Each rank takes an equal part of that order, and each
`DataLoader` worker a part of its rank's. A worker mixes the samples of `blocks_mixed` blocks.

**Invariant:** worker number i delivers equally many samples on all ranks. So all ranks get equally
many batches, if they have the same `batch_size` and `num_workers`.

**Invariant:** the order depends only on the arguments, the epoch and `num_workers`.
"""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from typing import Any

from ._epochs import SharedEpoch
from ._filesystem import FileSystem

try:
    from torch.utils.data import IterableDataset, get_worker_info
except ImportError:
    IterableDataset = object

    def get_worker_info() -> Any:
        return None


_ADVICE = (
    "Use torchdata's StatefulDataLoader and its state_dict, or num_workers=0. "
    "Between two epochs, call set_epoch with the next epoch first."
)


class SampleStream(IterableDataset):
    """Iterates over one epoch of samples, and over the next one when it is iterated again.

    It is an `IterableDataset` if there is `torch`. After a `break`, the next iteration continues
    the epoch. `DataLoader` workers begin the next epoch instead.

    ranges: (path, offset, length) of each sample, in bytes.
    block: samples that follow one another in `ranges` and are read together.
    blocks_mixed: blocks whose samples are mixed. That many blocks are in each worker's memory.
    rank, world: this process's part of the samples, for data-parallel training.
    drop_last: if `world` does not divide the samples, an epoch repeats up to `world - 1` of them.
        With `drop_last` it omits up to that many, like torch's `DistributedSampler`.
    """

    def __init__(
        self,
        fs: FileSystem,
        ranges: Sequence[tuple[str, int, int]],
        *,
        seed: int = 0,
        block: int = 64,
        blocks_mixed: int = 16,
        rank: int = 0,
        world: int = 1,
        drop_last: bool = False,
    ) -> None:
        if block < 1 or blocks_mixed < 1 or not 0 <= rank < world:
            raise ValueError("block and blocks_mixed must be at least 1, and rank must be below world")
        self._fs = fs
        self._ranges = ranges
        self._seed = seed
        self._block = block
        self._window = block * blocks_mixed
        self._rank = rank
        self._per_rank = len(ranges) // world if drop_last else -(-len(ranges) // world)
        self._arguments = f"{len(ranges)} samples, {seed=}, {block=}, {blocks_mixed=}, {world=}, {drop_last=}"
        self._epoch = 0
        self._delivered = 0
        #: Whether the position comes from `load_state_dict`, and no iteration has used it yet.
        self._is_restored = False
        self._shared = SharedEpoch()
        #: In a worker: the iterations so far, and whether the next one has a position of its own.
        self._iterations = 0
        self._is_positioned = False

    def set_epoch(self, epoch: int) -> None:
        """Begins that epoch at the next iteration, also in persistent workers.

        A position in that epoch stays if `load_state_dict` has just restored it.
        """
        if not (self._is_restored and epoch == self._epoch):
            self.load_state_dict({"epoch": epoch, "delivered": 0})

    def state_dict(self) -> dict[str, Any]:
        """Returns the position: the epoch, and how many of its samples this process has delivered.

        One rank's state serves all ranks. Raises RuntimeError in the training process after
        `DataLoader` workers have begun, until `set_epoch`: only the loader knows their position.
        """
        if get_worker_info() is None and self._shared.epoch_after_workers() is not None:
            raise RuntimeError(f"SampleStream does not know how far its DataLoader workers are. {_ADVICE}")
        return {"epoch": self._epoch, "delivered": self._delivered, "order": self._describe_order()}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """Goes on there at the next iteration.

        Within an epoch, raises ValueError if the arguments or the number of workers have changed.
        If the training process loads such a position, its workers raise RuntimeError.
        """
        order = self._describe_order()
        if state["delivered"] and state.get("order", order) != order:
            raise ValueError(f"cannot resume within an epoch: the state is for {state['order']}, this stream has {order}")
        self._epoch, self._delivered = state["epoch"], state["delivered"]
        self._is_restored = self._delivered > 0
        if get_worker_info() is None:
            self._shared.reset(self._epoch, is_resumed=self._delivered > 0)
        else:
            self._is_positioned = True

    def __iter__(self) -> Iterator[bytes]:
        # This is no generator: each worker has to join the epoch, even if the loader stops early.
        worker = get_worker_info()
        was_restored, self._is_restored = self._is_restored, False
        if worker is None:
            if (epoch := self._shared.epoch_after_workers()) is not None:
                self.set_epoch(epoch)
            elif self._delivered >= self._per_rank > 0 and not was_restored:
                self.set_epoch(self._epoch + 1)  # the last iteration stopped at the last sample
            return self._deliver_and_advance()
        self._iterations += 1
        if self._is_positioned:
            self._is_positioned = False
            self._shared.continue_after(self._epoch)
        else:
            # torch gives the workers of one start the seeds base + id.
            epoch = self._shared.join(f"{worker.seed - worker.id}/{self._iterations}", worker.id, worker.num_workers)
            if epoch is None:
                raise RuntimeError(f"DataLoader workers cannot resume a SampleStream within an epoch. {_ADVICE}")
            self._epoch, self._delivered = epoch, 0
        return self._deliver(worker.id, worker.num_workers)

    def _describe_order(self) -> str:
        worker = get_worker_info()
        return f"{self._arguments}, num_workers={0 if worker is None else worker.num_workers}"

    def _deliver_and_advance(self) -> Iterator[bytes]:
        yield from self._deliver(0, 1)
        self.set_epoch(self._epoch + 1)

    def _deliver(self, worker: int, workers: int) -> Iterator[bytes]:
        """Yields a worker's samples from the current position on. It reads none before that."""
        epoch = self._epoch
        begin, end = (self._rank * self._per_rank + self._per_rank * part // workers for part in (worker, worker + 1))
        order = _BlockOrder(len(self._ranges), self._block, random.Random(f"{self._seed}/{epoch}"))
        windows, skipped = divmod(self._delivered, self._window)
        for start in range(begin + windows * self._window, end, self._window):
            samples = [order.sample_at(place) for place in range(start, min(start + self._window, end))]
            random.Random(f"{self._seed}/{epoch}/{start}").shuffle(samples)
            wanted, skipped = samples[skipped:], 0
            ascending = sorted(wanted)  # in the order of the files, as the disks like it
            views = dict(zip(ascending, self._fs.read_many([self._ranges[at] for at in ascending]), strict=True))
            for at in wanted:
                self._delivered += 1
                yield bytes(views[at])


class _BlockOrder:
    """The samples of an epoch, block after block in random order. It repeats after the last one."""

    def __init__(self, samples: int, block: int, generator: random.Random) -> None:
        self._samples = samples
        self._block = block
        self._starts = list(range(0, samples, block))
        generator.shuffle(self._starts)
        # The last block of the samples may be short. All later places move up by the gap.
        self._gap = -samples % block
        self._gap_at = self._starts.index(samples - samples % block) * block + samples % block if self._gap else samples

    def sample_at(self, place: int) -> int:
        place %= self._samples
        number, within = divmod(place if place < self._gap_at else place + self._gap, self._block)
        return self._starts[number] + within
