"""The examples of the documentation run, in their order."""

from __future__ import annotations

import importlib.metadata
import json
import re
from pathlib import Path

import pytest

import eggsfs

DOCS = Path(__file__).parents[3] / "docs/use/python.md"


def test_the_wheel_has_a_bill_of_materials() -> None:
    (sbom,) = (file for file in importlib.metadata.files("eggsfs") or [] if file.parent.name == "sboms")
    assert "rustls" in {component["name"] for component in json.loads(sbom.read_text())["components"]}


def test_the_examples_run(fs: eggsfs.FileSystem, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for package in ("fsspec", "h5py", "pandas", "polars", "pyarrow", "tqdm"):
        pytest.importorskip(package)
    monkeypatch.chdir(tmp_path)
    text = DOCS.read_text()
    examples = re.findall(r"```python\n(.*?)```", text, re.DOTALL)
    assert len(examples) >= 5
    names: dict[str, object] = {}
    for example in examples:
        exec(compile(example, str(DOCS), "exec"), names)
    for path in ("/market", "/notes"):
        fs.rmtree(path)
    fs.remove("/samples")
