"""Without `edit on`, other hosts see a new or replaced file whole, and at once after its last `close`.

A killed writer replaces no file, unless the file is its redirected output.
"""
import multiprocessing
import os
import signal
import subprocess
import sys
import threading

from calls import unique_bytes
from .tools import (both, check, check_in_both_modes, crash, create, finish, get, kill, old_sizes, paused, put,
                    restorable, same, save, sh, start, there, until)


@check
def redirections_of_shells_appear_once_and_whole():
    for shell in 'bash', 'dash':
        sh('''echo word > a; both a word
            : > b; touch c; test -f $THERE/b -a -f $THERE/c
            (echo 1; test ! -e $THERE/d; test -e d; /bin/echo 2) > d; both d '1\\n2'
            { echo 1 | cat; seq 2 | cat; test ! -e $THERE/e; } > e; both e '1\\n1\\n2'
            exec 3> f; echo 1 >&3; /bin/echo 2 >&3; (echo 3 >&3) & wait
            test ! -e $THERE/f; exec 3>&-; both f '1\\n2\\n3'
            seq 200000 | tee g | tail -1 > h; seq 200000 | cmp - $THERE/g; both h 200000
            (echo 1; echo 2 > /dev/fd/1; echo 3 >> /dev/stdout) > i; both i '2\\n3'
            ''', shell)
        same([old_sizes(name) for name in 'defg'], [[]] * 4)
        os.mkdir(shell)
        os.chdir(shell)
        for variable in 'THERE', 'INSIDE':
            os.environ[variable] += f'/{shell}'


@check_in_both_modes
def an_exit_or_exec_closes_a_file():
    for name, ending in [
        ('plain', ''), ('abrupt', 'os._exit(0)'), ('failed', 'raise SystemExit(3)'),
        ('replaced', 'os.execvp("true", ["true"])'),
    ]:
        code = f'import os; file = open("{name}", "wb", 0); file.write(b"raw"); {ending}'
        subprocess.run([sys.executable, '-c', code])
        both(name, b'raw')


@check_in_both_modes
def each_file_of_many_threads_appears_at_its_close():
    seen = {}

    def work(name):
        put(name, name.encode())
        seen[name] = get(there(name))
    threads = [threading.Thread(target=work, args=[str(number)]) for number in range(20)]
    for call in threading.Thread.start, threading.Thread.join:
        for thread in threads:
            call(thread)
    same(seen, {str(number): b'%d' % number for number in range(20)})


@check_in_both_modes
def a_host_that_polls_sees_each_replacement_at_once():
    for number in range(30):
        name, content = str(number // 2), unique_bytes(number, number * 300 + 1)
        # Frequent questions give the other host a lease of the directory.
        for _ in range(5):
            os.path.exists(there(name)), os.listdir(there())
        put(name, content)
        if number % 4 == 0:
            assert name in os.listdir(there())
        same(os.stat(there(name)).st_size, len(content))
        both(name, content)


@check
def a_replacement_is_hidden_until_the_last_close():
    for name, old in ('new', None), ('empty', b''), ('full', b'old content'):
        if old is not None:
            put(name, old)
        descriptor = create(name, b'one ')
        for step in id, save:
            step(descriptor)
            same([get(name), get(there(name))], [b'one ', old])
        reader = open(name, 'rb')
        os.write(descriptor, b'two')
        os.close(descriptor)
        both(name, b'one two')
        same(reader.read(), b'one two')


@check
def other_hosts_wait_for_a_child_that_has_the_file_as_output():
    with open('f', 'wb', 0) as file:
        file.write(b'parent ')
        child = subprocess.Popen(['sh', '-c', 'read go; echo child'], stdin=-1, stdout=file)
    same([get('f'), get(there('f'))], [b'parent ', None])
    child.communicate(b'go\n')
    both('f', b'parent child\n')


@check
def two_opens_of_one_host_write_one_file():
    first = create('f', b'first')
    put('f', b'second\n')
    same(get(there('f')), None)
    os.write(first, b' one')
    os.close(first)
    both('f', b'secon one')


@check_in_both_modes
def parts_of_many_writers_are_there_after_the_last_close():
    for turn in range(10):
        name = str(turn)
        put(name, b'')
        all_have_opened = multiprocessing.Barrier(4)

        def write(part):
            descriptor = os.open(name, os.O_WRONLY)
            all_have_opened.wait()
            os.pwrite(descriptor, b'%d' % part * 5000, part * 5000)
            os.close(descriptor)
        finish(*[start(write, part) for part in range(4)])
        both(name, b''.join(b'%d' % part * 5000 for part in range(4)))


@check
def a_killed_writer_is_set_aside():
    for word in 'KILL', 'TERM', 'INT', 'SEGV', 'PIPE', 'HUP':
        number = signal.Signals[f'SIG{word}']
        half = unique_bytes(number, 1_500_000 if word == 'KILL' else 100)
        put(f'old-{word}', b'old')

        def work():
            if word != 'KILL':
                signal.signal(number, signal.SIG_DFL)
            return create(f'new-{word}', half), create(f'old-{word}', half)
        kill(paused(work), number)
        both(f'new-{word}', None)
        both(f'old-{word}', b'old')
        restorable(f'new-{word}', half)
        restorable(f'old-{word}', half)


@check
def a_killed_server_with_many_descriptors_and_a_subprocess_replaces_nothing():
    def serve(name, is_early):
        for _ in range(70):
            os.open('/dev/null', os.O_RDONLY)
        descriptor = create(name)
        if is_early:
            subprocess.run(['true'])
        os.write(descriptor, b'first half')
        if not is_early:
            subprocess.run(['true'])
    for name, is_early in ('before', True), ('after', False):
        put(name, b'old')
        server = paused(lambda: serve(name, is_early))
        same(get(there(name)), b'old')
        kill(server)
        both(name, b'old')
        restorable(name, b'first half')


@check
def neither_touch_nor_a_reader_shows_a_killed_writer():
    put('f', b'old')
    writer = paused(lambda: create('f', b'half'))
    sh('touch f; cat f')
    reader = open('f')
    kill(writer)
    both('f', b'old')
    put('f', b'whole')
    both('f', b'whole')
    reader.close()


@check
def readers_do_not_show_what_killed_writers_truncated():
    put('f', b'old')

    def read():
        while True:
            open('f').close()
    reader = start(read)
    for _ in range(30):
        crash(lambda: os.open('f', os.O_WRONLY | os.O_TRUNC))
    kill(reader)
    both('f', b'old')


@check
def a_killed_copy_leaves_its_target():
    sh('''echo old > f; mkfifo $LOCAL/pipe; exec 3<> $LOCAL/pipe; echo new >&3
        cp $LOCAL/pipe f & until grep -q new f; do sleep 0.01; done
        kill $!; refused wait $!; both f old''')


@check
def a_killed_worker_that_only_inherited_takes_nothing_back():
    put('source', b'copied')
    source = os.open('source', os.O_RDONLY)
    for number, (content, change) in enumerate([
        (b'written', lambda descriptor: os.write(descriptor, b'written')),
        (b'copied', lambda descriptor: os.copy_file_range(source, descriptor, 6)),
        (b'\0', lambda descriptor: os.ftruncate(descriptor, 1)),
        (b'', id),
    ]):
        descriptor = create(str(number))
        worker = paused()
        change(descriptor)
        os.close(descriptor)
        kill(worker, signal.SIGTERM)
        both(str(number), content)


@check
def a_parent_that_only_opened_acknowledges_no_write_of_its_child():
    put('f', b'old')
    descriptor = create('f')
    writer = paused(lambda: os.write(descriptor, b'half'))
    os.close(descriptor)
    kill(writer)
    both('f', b'old')


@check_in_both_modes
def redirected_output_outlasts_a_crash():
    for shell in 'bash', 'dash':
        sh('''crash() { sh -c "echo said; kill -$1 \\$\\$" || true; }
            for signal in KILL SEGV TERM; do rm -f log; crash $signal > log; both log said; done
            echo old > log; refused sh -c 'echo said; kill -9 $$' > log; both log said
            refused sh -c 'exec > log; echo itself; kill -9 $$'; both log itself
            refused sh -c 'exec 2> log; echo error >&2; kill -9 $$'; both log error
            refused sh -c 'exec >> log; echo more; kill -9 $$'; both log 'error\\nmore'
            (echo a; crash KILL; echo c) > log; both log 'a\\nsaid\\nc'
            ''', shell)
    with open('job', 'w') as file:
        job = subprocess.Popen(['sh', '-c', 'echo said; exec sleep 1000'], stdout=file)
    until(lambda: get('job'))
    kill(job.pid)
    both('job', b'said\n')
