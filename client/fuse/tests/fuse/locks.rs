//! `flock(2)` between the processes of one mount.

use crate::common::Options;

#[test]
fn a_lock_lasts_while_its_holder_rewrites_the_file() {
    for (edit, operator) in [(false, ">"), (true, ">"), (true, ">>")] {
        let m = mounted!(Options {
            edit,
            ..Options::default()
        });
        let count = format!("n=$(tail -1 c); echo $((n + 1)) {operator} c");
        m.run(
            "bash",
            &format!(
                "echo 0 > c
                for i in 1 2 3 4; do (for j in $(seq 10); do flock c sh -c '{count}'; done) & done
                wait; flock c sh -c '{count}; {count}; ! flock -n c true'"
            ),
        );
        m.settle();
        assert_eq!(
            m.text("c").unwrap().lines().last(),
            Some("42"),
            "{operator}"
        );
    }
}

#[test]
fn locks_behave_as_on_a_local_disk() {
    let m = mounted!();
    m.python(
        "from fcntl import flock, LOCK_EX, LOCK_SH, LOCK_UN, LOCK_NB
def takes(file, kind):
    try: flock(file, kind | LOCK_NB)
    except BlockingIOError: return False
    return True
open('f', 'w').write('content')
a, b = open('f'), open('f')
assert takes(a, LOCK_SH) and takes(b, LOCK_SH)
assert not takes(a, LOCK_EX)
assert takes(b, LOCK_EX), 'a failed conversion gives the lock up'
duplicate = os.dup(b.fileno()); b.close()
assert not takes(a, LOCK_SH), 'a duplicate keeps it'
for _ in range(200):
    os.close(duplicate)
    duplicate = os.open('f', os.O_RDONLY)
    assert takes(duplicate, LOCK_EX), 'the last close ends it'
flock(duplicate, LOCK_UN)
assert takes(a, LOCK_EX)

assert subprocess.run(['flock', '-w', '0.1', 'f', 'true']).returncode == 1, 'a signal ends the wait'
assert subprocess.run(['timeout', '-s', 'KILL', '0.1', 'flock', 'f', 'true']).returncode != 0
waiter = subprocess.Popen(['flock', 'f', 'true'])
a.close()
assert waiter.wait() == 0

a = open('f')
assert takes(a, LOCK_EX)
open('g', 'w').write('another file'); os.rename('g', 'f')
assert takes(open('f'), LOCK_EX)",
    );
    m.settle();
}
