"""The table in docs/use/applications.md: written here, never by hand."""

POLICIES = 'append', 'on'
COLUMNS = 'tool', 'version', '`append` (default)', '`on`'
HEAD = """# Applications

What the tools of the field do on the mount, under two values of the policy [`edit`](mount.md#write-files).
`make applications` installs them, runs them and writes this page.

Each tool creates files, updates them, and reads the values back. A cell says `yes`, or names each step that failed.
After a refused update, the tool reads the values from before.

"""
TAIL = """
## What to look out for

| tool | what happens | what to do |
|---|---|---|
| `torch.distributed.checkpoint` 2.14.1 | A killed writer leaves the old content of its file. So a checkpoint that was saved over the last one can load as a mixture of both, without an error. | [Save into a new directory, and rename it](#save-a-checkpoint-of-several-files). |
| torch 2.14.1, `HuggingFaceStorageWriter` | It takes `eggsfs://…` for the name of a local folder. | Give it the path of a mount. |
| nautilus_trader 1.231 | It queries the local disk, also if its catalog is `eggsfs://…`. | Give it the path of a mount. |
| blosc2 4.18 | It keeps a finished array open, so the file stays [hidden](mount.md#write-once). After `SIGTERM`, the array is only an old version. | Delete the array object when it is complete, or set `edit on`. |
| litdata 0.2.78 | It deletes compressed chunks as it reads them, so it cannot read them from a snapshot. | Store the chunks without compression, or read a copy: `eggscli cp -r` shares the blocks. |

## Save a checkpoint of several files

Each file is replaced as a whole, but a set of files is not. A directory is renamed in one step. So save each checkpoint under a name that no reader looks for, and rename it when all ranks have finished:

```python
torch.distributed.checkpoint.save(state, checkpoint_id=f"{run}/unfinished")  # returns when all ranks are done
if rank == 0:
    os.rename(f"{run}/unfinished", f"{run}/step-{step}")
```

Load the newest `step-*`, and remove older ones afterwards.
"""


def line(cells):
    return f'| {" | ".join(cells)} |\n'


def cell(failures):
    """`failures` has the reason for each step that failed."""
    return '; '.join(f'{step}: {reason}' for step, reason in failures.items()) or 'yes'


def failed_steps(text):
    steps = {step for step in ('create', 'update', 'read') if f'; {step}: ' in f'; {text}'}
    return {'create', 'update', 'read'} if 'create' in steps else steps


def read(path):
    """Rows by tool."""
    text = path.read_text().partition('\n## ')[0] if path.exists() else ''
    rows = [[cell.strip() for cell in line.strip('|\n').split('|')] for line in text.splitlines() if line.startswith('| ')]
    return {name: cells for name, *cells in rows[1:]}


def write(path, rows):
    """In the order of the alphabet."""
    body = ''.join(line([name, *rows[name]]) for name in sorted(rows, key=str.lower))
    path.write_text(HEAD + line(COLUMNS) + '|---' * len(COLUMNS) + '|\n' + body + TAIL)


def worse(before, now):
    """The cells in which a step fails that worked before."""
    for name, cells in now.items():
        for policy, old, new in zip(POLICIES, before.get(name, [])[1:], cells[1:]):
            if failed_steps(new) - failed_steps(old):
                yield f'{name}, {policy}: {new}'
