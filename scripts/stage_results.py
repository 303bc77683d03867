#!/usr/bin/env python3
"""Keeps the page that says when each stage of `make test-all` and `make test-release` last passed.
scripts/stages.sh calls it.

  source                                         prints the digest of the source
  has-passed STAGE SOURCE                        succeeds if the last run of the stage passed on that source
  record STAGE SOURCE RESULT MINUTES SEED ALL... notes a run; ALL are the stages of the page

The page is the only record, so a run can go on in another clone or on another machine.
"""

import sys

from provenance import ROOT, format_table, hash_source, name_commit, name_date, name_processor

PAGE = ROOT / "docs/develop/test-results.md"
COLUMNS = ["stage", "last run", "last passed", "commit", "source", "seed", "minutes", "machine"]
INTRODUCTION = """# Results of the long tests

Generated from the runs of [`make test-all` and `make test-release`](testing.md#run-all-stages). The columns from the third on describe the last run that passed.
A `+` marks changes that were not committed. The source is a digest of the files. Minutes include what the stage had to build.

"""


def read_rows():
    lines = PAGE.read_text().splitlines() if PAGE.exists() else []
    rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in lines if line.startswith("| "))
    return {cells[0]: dict(zip(COLUMNS, cells)) for cells in rows}


def has_passed(stage, source):
    row = read_rows().get(stage, {})
    return row.get("last run") == "passed" and row.get("source") == source


def record_run(stage, source, result, minutes, seed, *stages):
    if source != hash_source() and result == "passed":
        sys.exit(f"the source has changed while {stage} ran, so its result does not count: run it again")
    rows = {name: {"stage": name, "last run": "**none**"} for name in stages} | read_rows()
    if result == "passed":
        rows[stage] = dict(zip(COLUMNS, [stage, result, name_date(), name_commit(), source, seed, minutes, name_processor()]))
    else:
        rows[stage]["last run"] = f"**failed** on {name_date()} at {name_commit()}, seed {seed}"
    PAGE.write_text(INTRODUCTION + format_table(COLUMNS, ([rows[name].get(column, "") for column in COLUMNS] for name in stages)))


match sys.argv[1:]:
    case ["source"]:
        print(hash_source())
    case ["has-passed", stage, source]:
        sys.exit(not has_passed(stage, source))
    case ["record", *arguments]:
        record_run(*arguments)
    case _:
        sys.exit(__doc__)
