"""The table in docs/use/applications.md: written here, never by hand."""

POLICIES = 'append', 'on'
COLUMNS = 'tool', 'version', '`append` (default)', '`on`'
HEAD = """# Applications

What the tools of the field do on the mount, under two values of the policy [`edit`](mount.md#write-files).
`make applications` installs them, runs them and writes this page.

Each tool creates files, updates them, and reads the values back. A cell says `yes`, or names each step that failed.
After a refused update, the tool reads the values from before.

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
    text = path.read_text() if path.exists() else ''
    rows = [[cell.strip() for cell in line.strip('|\n').split('|')] for line in text.splitlines() if line.startswith('| ')]
    return {name: cells for name, *cells in rows[1:]}


def write(path, rows):
    """In the order of the alphabet."""
    body = ''.join(line([name, *rows[name]]) for name in sorted(rows, key=str.lower))
    path.write_text(HEAD + line(COLUMNS) + '|---' * len(COLUMNS) + '|\n' + body)


def worse(before, now):
    """The cells in which a step fails that worked before."""
    for name, cells in now.items():
        for policy, old, new in zip(POLICIES, before.get(name, [])[1:], cells[1:]):
            if failed_steps(new) - failed_steps(old):
                yield f'{name}, {policy}: {new}'
