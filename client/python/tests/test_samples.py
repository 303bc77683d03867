"""Samples for training."""

from __future__ import annotations

import itertools
import multiprocessing
import pickle
from collections.abc import Iterable
from types import SimpleNamespace
from typing import Any

import pytest

import eggsfs
from eggsfs.samples import SampleStream

ALL = [b"%04d" % at for at in range(1000)]


@pytest.fixture
def ranges(fs: eggsfs.FileSystem, home: str) -> list[tuple[str, int, int]]:
    """1,000 samples, each of which is its own number."""
    for shard in range(4):
        with fs.open(f"{home}/{shard}", "w") as file:
            file.write("".join(f"{shard * 250 + at:04}" for at in range(250)))
    return [(f"{home}/{shard}", 4 * at, 4) for shard in range(4) for at in range(250)]


def test_each_epoch_has_all_samples_in_another_order(fs: eggsfs.FileSystem, ranges: list) -> None:
    samples = SampleStream(fs, ranges, seed=1, block=10, blocks_mixed=7)
    first, second = list(samples), list(samples)
    assert sorted(first) == sorted(second) == ALL
    assert first != second
    assert first == list(SampleStream(fs, ranges, seed=1, block=10, blocks_mixed=7))
    neighbours = sum(int(b) == int(a) + 1 for a, b in itertools.pairwise(first))
    assert neighbours < 100, "they are well mixed"


@pytest.mark.parametrize("delivered", [0, 1, 69, 70, 71, 999, 1000])
def test_a_stream_goes_on_where_it_was(fs: eggsfs.FileSystem, ranges: list, delivered: int) -> None:
    samples = SampleStream(fs, ranges, seed=1, block=10, blocks_mixed=7)
    list(samples)
    running = iter(samples)
    for _ in range(delivered):
        next(running)
    other = SampleStream(fs, ranges, seed=1, block=10, blocks_mixed=7)
    other.load_state_dict(samples.state_dict())
    assert list(other) == list(running)


@pytest.mark.parametrize("drop_last", [False, True])
@pytest.mark.parametrize(("count", "world", "workers"), [(1000, 2, 1), (997, 3, 4), (625, 2, 3), (2, 5, 2), (0, 2, 2)])
def test_ranks_get_equally_many_samples_from_each_worker(
    fs: eggsfs.FileSystem, ranges: list, monkeypatch: pytest.MonkeyPatch, count: int, world: int, workers: int, drop_last: bool
) -> None:
    found = []
    for worker in range(workers):
        info = SimpleNamespace(id=worker, num_workers=workers, seed=worker)
        monkeypatch.setattr("eggsfs.samples.get_worker_info", lambda info=info: info)
        parts = [list(SampleStream(fs, ranges[:count], rank=rank, world=world, drop_last=drop_last)) for rank in range(world)]
        assert len({len(part) for part in parts}) == 1
        found += itertools.chain(*parts)
    assert len(found) == (count - count % world if drop_last else count + -count % world)
    assert len(set(found)) == min(count, len(found))


def test_a_position_in_another_order_is_refused(fs: eggsfs.FileSystem, ranges: list) -> None:
    samples = SampleStream(fs, ranges, world=2)
    next(iter(samples))
    SampleStream(fs, ranges, rank=1, world=2).load_state_dict(samples.state_dict())
    with pytest.raises(ValueError, match=r"world=2.*world=3"):
        SampleStream(fs, ranges, world=3).load_state_dict(samples.state_dict())
    list(samples)
    SampleStream(fs, ranges, world=3).load_state_dict(samples.state_dict())


def test_a_pickled_stream_counts_its_own_epochs(fs: eggsfs.FileSystem, ranges: list) -> None:
    samples = SampleStream(fs, ranges)
    copy = pickle.loads(pickle.dumps(samples))
    assert [list(copy), list(copy)] == [list(samples), list(samples)]


def deliver_as_worker(samples: SampleStream, worker: int, results: Any) -> None:
    eggsfs.samples.get_worker_info = lambda: SimpleNamespace(id=worker, num_workers=2, seed=worker)
    results.put(list(samples))


@pytest.mark.parametrize("start", ["fork", "spawn"])
def test_copies_in_worker_processes_advance_the_epoch(fs: eggsfs.FileSystem, ranges: list, start: str) -> None:
    """Imitates a DataLoader without torch. One worker ends before the next begins."""
    samples, context = SampleStream(fs, ranges), multiprocessing.get_context(start)
    results, parts = context.Queue(), []
    for worker in (0, 1, 1, 0):
        child = context.Process(target=deliver_as_worker, args=(samples, worker, results))
        child.start()
        parts.append(results.get(timeout=60))
        child.join()
    assert sorted(parts[0] + parts[1]) == sorted(parts[2] + parts[3]) == ALL
    assert parts[0] != parts[3]
    with pytest.raises(RuntimeError, match="StatefulDataLoader"):
        samples.state_dict()


def loader_of(samples: SampleStream, **options: Any) -> Any:
    return pytest.importorskip("torch.utils.data").DataLoader(samples, batch_size=16, num_workers=2, **options)


def flat(batches: Iterable[list[bytes]]) -> list[bytes]:
    return list(itertools.chain(*batches))


@pytest.mark.parametrize(("start", "is_persistent"), [("fork", False), ("fork", True), ("spawn", True)])
def test_loader_workers_shuffle_each_epoch_anew(fs: eggsfs.FileSystem, ranges: list, start: str, is_persistent: bool) -> None:
    samples = SampleStream(fs, ranges, block=10)
    loader = loader_of(samples, multiprocessing_context=start, persistent_workers=is_persistent)
    first, second = flat(loader), flat(loader)
    assert sorted(first) == sorted(second) == ALL
    assert first != second
    samples.set_epoch(0)
    next(iter(loader))
    assert flat(loader) == second, "an epoch that ends early counts too"


def test_loaders_of_all_ranks_have_equally_many_batches(fs: eggsfs.FileSystem, ranges: list) -> None:
    ranks = [list(loader_of(SampleStream(fs, ranges, rank=rank, world=3))) for rank in range(3)]
    assert len({tuple(map(len, batches)) for batches in ranks}) == 1
    assert sorted(set(flat(itertools.chain(*ranks)))) == ALL


def test_a_plain_loader_resumes_only_between_epochs(fs: eggsfs.FileSystem, ranges: list) -> None:
    samples, resumed = SampleStream(fs, ranges), SampleStream(fs, ranges)
    list(loader_of(samples))
    with pytest.raises(RuntimeError, match="StatefulDataLoader"):
        samples.state_dict()
    samples.set_epoch(1)
    resumed.load_state_dict(samples.state_dict())
    assert flat(loader_of(resumed)) == flat(loader_of(samples))
    next(iter(samples))
    resumed.load_state_dict(samples.state_dict())
    with pytest.raises(RuntimeError, match="cannot resume"):
        list(loader_of(resumed))


@pytest.mark.parametrize("workers", [0, 2])
@pytest.mark.parametrize("batches", [0, 7, 63, None])
def test_a_stateful_loader_resumes_at_any_batch(fs: eggsfs.FileSystem, ranges: list, workers: int, batches: int | None) -> None:
    stateful = pytest.importorskip("torchdata.stateful_dataloader").StatefulDataLoader
    loader, resumed = (stateful(SampleStream(fs, ranges, block=10), batch_size=16, num_workers=workers) for _ in range(2))
    list(loader)
    running = iter(loader)
    list(itertools.islice(running, batches))
    resumed.load_state_dict(loader.state_dict())
    expected = flat(running) + flat(loader) + flat(loader)
    found = flat(resumed) + flat(resumed) + flat(resumed)
    assert found[: len(expected)] == expected


def test_a_loop_that_takes_exactly_one_epoch_gets_the_next_one(fs: eggsfs.FileSystem, ranges: list) -> None:
    samples, whole = SampleStream(fs, ranges), SampleStream(fs, ranges)
    for _ in range(3):
        assert list(itertools.islice(samples, len(ALL))) == list(whole)


def test_set_epoch_keeps_a_restored_position(fs: eggsfs.FileSystem, ranges: list) -> None:
    samples, resumed = SampleStream(fs, ranges), SampleStream(fs, ranges)
    list(itertools.islice(samples, 5))
    resumed.load_state_dict(samples.state_dict())
    resumed.set_epoch(0)
    assert list(resumed) == list(samples)
