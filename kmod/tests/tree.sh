# shellcheck shell=bash disable=SC2154 # test.sh reads this file
# SPDX-License-Identifier: GPL-2.0-only
# A tree of 10,000 files has the same content through the kernel, FUSE and eggscli. One file in a hundred is stored in blocks.

put_large_tree() {
	python3 - "$WORK/large" <<-'PYTHON' && cli put -r "$WORK/large" /large
		import pathlib, random, sys
		for number in range(10000):
		    path = pathlib.Path(sys.argv[1], str(number // 500), str(number))
		    path.parent.mkdir(parents=True, exist_ok=True)
		    path.write_bytes(random.randbytes(random.randrange(3000 if number % 100 else 300000)))
	PYTHON
}

sums='find . -type f | LC_ALL=C sort | xargs sha256sum'
has_large_tree() { # FOLDER
	diff <(cd "$WORK/large" && bash -c "$sums") <(cd "$1" && bash -c "$sums")
}
guest_has_large_tree() {
	GUEST_SECONDS=900 guest "cd large && $sums" >"$WORK/found"
	(cd "$WORK/large" && bash -c "$sums") | diff - "$WORK/found" && [ "$(wc -l <"$WORK/found")" = 10000 ]
}

check "store 10,000 files" put_large_tree
check "eggscli reads them" eval "cli get -r /large $WORK/large.back && has_large_tree $WORK/large.back"
check "the FUSE client reads them" has_large_tree "$mount/large"
check "the kernel reads them" guest_has_large_tree
