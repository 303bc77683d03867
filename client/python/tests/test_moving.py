"""`mv` and `rm` of fsspec, whose own suite covers neither."""

from __future__ import annotations

from typing import Any

import pytest

FILES = ("a", "b", "a[1]", "a1", "in/x.csv", "in/y.csv", "in/sub/x.csv", "old/x.csv", "old/sub/z")


@pytest.fixture
def tree(spec: Any, home: str) -> Any:
    """Each file contains its first path."""
    spec.pipe({f"{home}/{name}": name.encode() for name in FILES})


def below(home: str, names: str | list[str]) -> str | list[str]:
    return f"{home}/{names}" if isinstance(names, str) else [f"{home}/{name}" for name in names]


def places(spec: Any, home: str) -> dict[str, str]:
    """Returns where each file is now."""
    return {spec.read_text(path): path.removeprefix(f"{home}/") for path in spec.find(home)}


@pytest.mark.parametrize(
    ("source", "target", "moved"),
    [
        ("a", "c", {"a": "c"}),
        ("a", "a", {}),
        ("in", "in", {}),
        ("a", "done/", {"a": "done/a"}),
        ("a", "old", {"a": "old/a"}),
        ("a[1]", "c", {"a[1]": "c"}),
        ("b*", "done", {"b": "done/b"}),
        ("in/*.csv", "done", {"in/x.csv": "done/x.csv", "in/y.csv": "done/y.csv"}),
        ("in/**/x.csv", "done/", {"in/x.csv": "done/x.csv", "in/sub/x.csv": "done/sub/x.csv"}),
        ("old/**", "done", {"old/x.csv": "done/x.csv", "old/sub/z": "done/sub/z"}),
        (["a", "in/y.csv"], "done", {"a": "done/a", "in/y.csv": "done/y.csv"}),
        (["a", "b"], ["d", "new/c"], {"a": "d", "b": "new/c"}),
        ("old", "done", {"old/x.csv": "done/x.csv", "old/sub/z": "done/sub/z"}),
        ("old", "in", {"old/x.csv": "in/old/x.csv", "old/sub/z": "in/old/sub/z"}),
        ("old/", "in", {"old/x.csv": "in/x.csv", "old/sub/z": "in/sub/z"}),
    ],
)
def test_mv_renames_to_the_names_of_copy(spec: Any, home: str, tree: None, source: Any, target: Any, moved: dict) -> None:
    spec.mv(below(home, source), below(home, target), recursive=True)
    assert places(spec, home) == {name: name for name in FILES if name not in moved.values()} | moved


def test_refused_moves_change_nothing(spec: Any, home: str, tree: None) -> None:
    before = spec.find(home, withdirs=True)
    for source, target, error in [
        (["a", "none"], "done/", FileNotFoundError),
        ("none*", "done/", FileNotFoundError),
        ("a", "b/", NotADirectoryError),
        ("in", "in/sub", OSError),
        (["in/x.csv", "old/x.csv"], "done/", ValueError),
        (["a", "b"], ["b", "a"], ValueError),
        (["a", "b"], ["c"], ValueError),
    ]:
        with pytest.raises(error):
            spec.mv(below(home, source), below(home, target))
    with pytest.raises(NotImplementedError):
        spec.mv(f"{home}/in", f"{home}/done", recursive=True, maxdepth=1)
    assert spec.find(home, withdirs=True) == before


@pytest.mark.parametrize(
    ("path", "removed"),
    [
        ("a[1]", {"a[1]"}),
        ("old/**", {"old/x.csv", "old/sub/z"}),
        (["old", "old/x.csv", "b*", "b"], {"old/x.csv", "old/sub/z", "b"}),
    ],
)
def test_rm_deletes_exactly_the_matches(spec: Any, home: str, tree: None, path: Any, removed: set[str]) -> None:
    spec.rm(below(home, path), recursive=True)
    assert set(places(spec, home)) == set(FILES) - removed


def test_deleting_a_missing_key_with_brackets_spares_other_keys(spec: Any, home: str) -> None:
    mapper = spec.get_mapper(home)
    mapper["p1"] = b"kept"
    with pytest.raises(KeyError):
        del mapper["p[1]"]
    assert list(mapper) == ["p1"]
