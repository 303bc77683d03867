"""Does what docs/operate/deploy.md says, on three hosts, and then takes one away."""
import re

from hosts import HERE, let_in, test, told

PAGE = HERE.parents[1] / 'docs/operate/deploy.md'
INSTALLATION = '1. Install'
REPLACEMENT = 'When a host is gone for good'


def commands(page):
    """The blocks of commands below each heading."""
    sections = (section.split('\n', 1) for section in page.split('\n## ')[1:])
    return {heading: re.findall(r'```sh\n(.*?)```', text, flags=re.DOTALL) for heading, text in sections}


def follow_the_page(hosts, suffix='.deb'):
    """Installs the files with this suffix."""
    first, second, third = hosts
    blocks = commands(PAGE.read_text())
    *functions, calls = blocks[INSTALLATION]
    [install_on] = (text for text in functions if suffix in text)
    steps = {heading: '\n'.join(texts) for heading, texts in blocks.items()} | {INSTALLATION: install_on + calls}
    replace = install_on + steps.pop(REPLACEMENT)
    # One shell for all steps, so that variables live as long as they do for a reader.
    first.sh('\n'.join(f'echo "# {heading}" >&2\n{text}' for heading, text in steps.items()))
    told(f'the cluster of {PAGE.name} is mounted')
    first.sh('systemctl is-active eggsfs-backup.timer; test -s /var/backups/eggsfs/images/000001')

    # Each host reads each file once, so that nothing comes from its own memory.
    early, late = write(first, 'early'), write(first, 'late')
    assert read(third, 'early') == early, 'another host reads something else'
    told('another host reads what one has written')
    second.kill()
    told('a host is gone')
    assert read(third, 'late') == late, 'without a host, something else is read'
    assert write(third, 'without') == read(first, 'without'), 'what was written without a host is not read'
    told('the others read and write')

    hosts[1] = second.successor()
    let_in(hosts)
    first.sh(replace)
    assert 'processes: 15 of 15 are up' in (status := first.sh('eggscli status')), status
    told('a new host has its place')
    for host in first, third:
        host.sh("systemctl restart 'eggs*@*'")
    assert write(third, 'again') == read(first, 'again'), 'after a restart with the new addresses, something else is read'
    told('the others start again with the new addresses')


def write(host, name):
    return host.sh(f'head -c 5000000 /dev/urandom | tee /data/{name} | sha256sum')


def read(host, name):
    return host.sh(f'sha256sum </data/{name}')


if __name__ == '__main__':
    test(3, follow_the_page)
