# Two commands are enough: `make run` starts a cluster, `make test` checks everything.
# One build profile and one build directory outside of the checkout serve them all, because
# RocksDB takes five minutes to compile.

export CARGO_TARGET_DIR ?= $(HOME)/.cache/eggsfs/target
BIN := $(CARGO_TARGET_DIR)/release
# Programs that were compiled with a profile; MEASURED=tools measures the quick ones instead.
DIST := $(CARGO_TARGET_DIR)/dist/bin
MEASURED ?= dist
BENCH := $(if $(filter dist,$(MEASURED)),$(DIST),$(BIN))/eggsbench
# Where `make run` keeps its cluster.
DIR ?= $(HOME)/eggsfs
ARGS ?=
CARGO := cargo
export PATH := $(CURDIR)/scripts/compilers:$(PATH)

.PHONY: help run build tools dist train install test check unit process-test fuzz sim sim-bugs raft-crash chaos chaos-bugs limits \
	kmod kmod-codec kmod-test kmod-smp kmod-kernels bench-kmod uml deps-kmod applications bench bench-meta bench-meta-large bench-data bench-mount bench-failover python-wheel python-test deps deps-test clean

help:
	@echo 'make run    build and start a whole cluster in $(DIR) (DIR=... for another place, ARGS=... for eggsrun)'
	@echo 'make test   format, lints, unit and property tests, tests with real processes'
	@echo 'make fuzz   hostile messages; FUZZ_SECONDS=600 for a longer search'
	@echo 'make sim    whole clusters in simulation, on all cores; ARGS="--minutes 60" for a longer search'
	@echo 'make sim-repair  how long repair takes with 100 to 10,000 disks; make sim-durability compares erasure schemes'
	@echo 'make raft-crash  Raft over disks that crash everywhere; CRASH_SECONDS=600 for a longer search'
	@echo 'make chaos  real processes under every nemesis, histories checked; CHAOS_SECONDS=600 for longer runs'
	@echo 'make upgrade-test  a loaded cluster upgraded and downgraded, server by server; OLD=REVISION for another version'
	@echo 'make chaos-bugs  real processes with bugs put in on purpose, each of which must be seen'
	@echo 'make kmod   the kernel client (kmod/README.md); make kmod-test runs it in User-mode Linux against a cluster'
	@echo 'make kmod-smp  the same with two processors, in QEMU'
	@echo 'make bench-kmod  the kernel client next to the FUSE client, in one guest: throughput, CPU, stat'
	@echo 'make python-wheel  the wheel of `pip install eggsfs`; make python-test tries it against a small cluster'
	@echo 'make doors-test  one history through library, mount, object_store, Python and S3; make bench-doors compares their speed'
	@echo 'make s3-test  aws, s5cmd, DuckDB and a public suite against eggss3; make tables-test: DataFusion, Delta Lake, Lance'
	@echo 'make crates  packages of the client library for a Rust registry'
	@echo 'make applications  the tools of the field on the mount; writes docs/use/applications.md; ARGS="--tools numpy,git" for some'
	@echo 'make reference  writes the pages of docs that come from the code: options, commands, metrics, health codes'
	@echo 'make bench  figures: operations per second, throughput, CPU, start-up, memory'
	@echo 'make bench-meta  metadata in depth; META="--clients 64" for less'
	@echo 'make bench-meta-large  the same before and after FILES=10000000 files were made'
	@echo 'make bench-data  content in depth: throughput, CPU per GB, with services paused and lost'
	@echo 'make bench-mount  small files through the mount; BASELINE=/folder/with/other/programs to compare two builds'
	@echo 'make bench-repair  one of 16 disks rebuilt by 1, 2 and 4 collectors'
	@echo 'make bench-tenants  the latency of one identity while another floods the cluster, with and without limits'
	@echo 'make bench-failover  figures: time without a leader after kill -9, planned hand-over, idle load, restart'
	@echo 'make build  programs only, in $(BIN); make tools adds eggstests and eggsbench'
	@echo 'make dist   programs compiled with a profile of a cluster at work: a tenth less CPU for changes, a quarter of an hour more to build'
	@echo 'make deb    Debian packages of the programs in BIN=$(BIN); make deb-test deploys them on three hosts in namespaces'
	@echo 'make alerts-test  breaks a cluster and looks for the alerts in Prometheus'
	@echo 'make install  puts those into $(PREFIX)/bin (PREFIX=... for another place, DESTDIR=... for a package)'

run: build
	@echo "programs are in $(BIN): export PATH=\"$(BIN):\$$PATH\""
	@$(BIN)/eggsrun --dir $(DIR) $(ARGS)

PROGRAMS := eggsshard eggscdc eggsblocks eggsshuckle eggsgc eggscli eggsfuse eggss3 eggsrun
build: deps
	$(CARGO) build --release --locked --workspace $(addprefix --bin ,$(PROGRAMS))

# Also eggstests, eggsbench and the simulator.
tools: deps
	$(CARGO) build --release --locked --workspace --bins

# Programs as they are installed (ADR 38). The profile is kept; `make train` takes a new one.
dist: build limits
	@scripts/dist.sh

train: build limits
	@scripts/dist.sh --train

PREFIX ?= /usr/local
install: dist
	install -d $(DESTDIR)$(PREFIX)/bin
	install -m 755 $(addprefix $(DIST)/,$(PROGRAMS)) $(DESTDIR)$(PREFIX)/bin

# Packages of what is compiled already: docs/operate/packages.md.
DEB ?= $(CARGO_TARGET_DIR)/deb
.PHONY: deb deb-lint deb-test image
deb:
	@scripts/deps.sh deb
	$(CARGO) build --release --locked --workspace --bin eggsmanual
	packages/build.sh $(BIN) $(CARGO_TARGET_DIR)/release/eggsmanual $(DEB)

deb-lint: deb
	lintian --allow-root --fail-on error,warning $(DEB)/*.deb

# The same programs as an OCI image, made without a daemon.
image: deb
	packages/image.sh $(DEB) $(CARGO_TARGET_DIR)/image

# Debian hosts with systemd in namespaces: the commands of docs/operate/deploy.md, upgrades and removal, mount(8). Needs root.
deb-test: deb
	python3 packages/test/deploy.py $(DEB) $(CARGO_TARGET_DIR)/deb-hosts
	python3 packages/test/lifecycle.py $(DEB) $(CARGO_TARGET_DIR)/deb-hosts
	python3 packages/test/mounts.py $(DEB) $(CARGO_TARGET_DIR)/deb-hosts

# Breaks a cluster on this machine in the way that each alert is about, and sees Prometheus raise the alert and clear it.
.PHONY: alerts-test
alerts-test: deps-test build
	python3 packages/test/alerts.py $(BIN) $(ARGS)

# What a build needs, and what the tests need on top. Installs only what is missing.
deps:
	@scripts/deps.sh build

deps-test:
	@scripts/deps.sh build test

deps-kmod:
	@scripts/deps.sh build kmod

# The guest of the kernel client needs root.
IS_ROOT := $(filter 0,$(shell id -u))

# Tests with clusters mostly wait. Later steps compile meanwhile, with the processor time that is left. They report their errors
# when their turn comes.
test: deps-test $(if $(IS_ROOT),deps-kmod) check build unit
	$(MAKE) -j2 process-test compile-ahead
	$(MAKE) sim-bugs raft-crash fuzz kmod-codec $(if $(IS_ROOT),kmod-test)

IDLY := MAKEFLAGS= scripts/idly.sh
.PHONY: compile-ahead
compile-ahead:
	-$(IDLY) scripts/fuzz.sh 0
	-$(if $(IS_ROOT),$(IDLY) kmod/tests/uml.sh $(UML_DEBUG) debug)
	-$(IDLY) $(CARGO) test --quiet --no-run $(SIM_BUGS)
	-$(IDLY) $(CARGO) test --quiet --no-run $(RAFT_CRASH)

check: deps-test
	$(CARGO) fmt --all --check
	$(CARGO) clippy --release --locked --workspace --all-targets -- -D warnings
	@$(CARGO) fetch --locked --manifest-path client/python/Cargo.toml # it has a lock file of its own, which must fit

# The whole workspace for all of them: with other packages, cargo would compile dependencies with other features once more.
TESTS := --workspace --lib --bins --tests

# Tests that start whole clusters, and need all programs.
PROCESS_TESTS := package(eggs-harness) or binary(with_cluster)

unit: deps-test
	$(CARGO) nextest run --release --locked $(TESTS) -E 'not ($(PROCESS_TESTS))'
	$(CARGO) test --release --locked --doc --workspace

# Starts real clusters, breaks them and looks at what is left.
process-test: deps-test build
	MAKEFLAGS= $(CARGO) nextest run --release --locked $(TESTS) -E '$(PROCESS_TESTS)'

# Looks for messages that do harm, beginning with the kept corpus; FUZZ_SECONDS for each family of messages.
FUZZ_SECONDS ?= 12
fuzz: deps-test
	@scripts/fuzz.sh $(FUZZ_SECONDS)

# Clusters with faults, one seed after the other, for ARGS="--minutes N"; says what was never reached.
sim:
	$(CARGO) build --release --locked --workspace --bin eggs-sim
	$(BIN)/eggs-sim $(ARGS)

# How long repair takes in large clusters, and how durable schemes are: the tables of docs/benchmarks/repair.md.
.PHONY: sim-repair sim-durability bench-repair
sim-repair sim-durability: sim-%:
	$(CARGO) build --release --locked --workspace --example $*
	$(BIN)/examples/$*

# Plants deliberate bugs, each of which the simulation must see. A build of its own: no other has them.
SIM_BUGS := --release --locked --workspace --features eggs-sim/bugs --test bugs
sim-bugs: deps-test
	$(CARGO) nextest run $(SIM_BUGS)

# Replicas of Raft over disks that crash at every boundary; and bugs put in on purpose, each of which must be seen. A build
# of its own: no server keeps its data in memory. CRASH_SEED=N repeats one run.
CRASH_SECONDS ?= 40
# With CRASH_SECONDS=N each run has new seeds, and a line in this file.
CRASH_NOTES := $(if $(filter command environment,$(firstword $(origin CRASH_SECONDS))),CRASH_NOTES=$(CARGO_TARGET_DIR)/raft-crash.tsv)
RAFT_CRASH := --release --locked --workspace --features eggs-raft/sim --test crash
raft-crash: deps-test
	CRASH_SECONDS=$(CRASH_SECONDS) $(CRASH_NOTES) $(CARGO) nextest run $(RAFT_CRASH)

# The kernel client, for the newest kernel whose headers are installed (KERNEL=/its/build for another one).
KERNEL ?= $(lastword $(sort $(wildcard /lib/modules/*/build)))
kmod:
	@test -n "$(KERNEL)" || { echo 'there are no kernel headers: apt-get install linux-headers-amd64' >&2; exit 1; }
	$(MAKE) -C kmod KDIR=$(KERNEL)

# Its codec, in user space with sanitizers.
kmod-codec:
	$(MAKE) -C kmod codec-test

# The module in User-mode Linux with KASAN, lockdep and kmemleak, against a cluster on this machine. Needs root.
UML_DEBUG ?= $(HOME)/.cache/eggsfs/uml-debug
# Parts of the test, such as PARTS='names files'; by default all.
PARTS ?=
kmod-test: deps-kmod build kmod kmod-codec
	kmod/tests/uml.sh $(UML_DEBUG) debug
	kmod/tests/bugs.sh $(UML_DEBUG)
	UML=$(UML_DEBUG) LEAKS=1 PARTS='$(PARTS)' kmod/test.sh

# The same in QEMU with two processors. The first run builds a Linux for it.
SMP ?= $(HOME)/.cache/eggsfs/smp
kmod-smp: deps-kmod build
	scripts/deps.sh smp
	kmod/tests/uml.sh $(SMP) smp
	UML=$(SMP) PARTS='$(or $(PARTS),smp names files)' kmod/test.sh

# Debian's User-mode Linux, which is faster.
UML ?= $(HOME)/.cache/eggsfs/uml
uml: deps-kmod
	@test -x $(UML)/linux || kmod/tests/uml.sh $(UML)

# How fast it is there, next to the FUSE client.
bench-kmod: build uml
	UML=$(UML) PARTS=bench kmod/test.sh

# Builds it for all kernels that Debian has now, and writes kmod/kernels.md.
kmod-kernels:
	kmod/tests/kernels.sh $(dir $(UML))kernels

# Every nemesis under every workload, on one cluster after the other; see docs/develop/testing.md.
CHAOS_SECONDS ?= 60
CHAOS := none,kill,pause,hunt,roll,rot,partition,flaky,clock,full,slow,fsync,clients,power,replace,members,lost,all
# Namespaces need root.
CHAOS_ROOT := $(if $(IS_ROOT),packets)
CHAOS_FILES := none,kill,rot,still,domains,filled
chaos: tools
	$(BIN)/eggstests run --workload all --nemesis $(CHAOS) --time $(CHAOS_SECONDS) --out chaos-results $(ARGS)
	$(if $(CHAOS_ROOT),$(BIN)/eggstests run --workload all --nemesis $(CHAOS_ROOT) --time $(CHAOS_SECONDS) --out chaos-results $(ARGS))
	$(BIN)/eggstests run --workload files --nemesis $(CHAOS_FILES) --time $(CHAOS_SECONDS) --out chaos-results $(ARGS)
	$(BIN)/eggstests run --workload versions --nemesis drain --time $(CHAOS_SECONDS) --out chaos-results $(ARGS)

# Replaces the servers of a loaded cluster one by one: twenty times from the revision OLD to this one, and back. With an empty OLD,
# from this revision to one with an artificial feature level. The programs stay in $(CARGO_TARGET_DIR)/upgrade.
ROUNDS ?= 40
# The last tag, or else version 0.1.0.
OLD ?= $(or $(shell git describe --tags --match 'v[0-9]*' --abbrev=0 HEAD^ 2>/dev/null),61d5348e)
.PHONY: upgrade-test
upgrade-test: build
	@scripts/upgrade.sh $(ROUNDS) $(OLD)

# Deliberate bugs in real processes, each of which must be seen. A build of its own: no other program has them.
chaos-bugs: tools
	$(CARGO) run --release --locked -p eggs-harness --features bugs --bin eggsbugs -- $(ARGS)

# The Python package: client/python/README.md.
python-wheel:
	@scripts/deps.sh python
	@client/python/make.sh wheel $(ARGS)

# Starts a small cluster and ends it. EGGSFS_PROGRAMS=/folder for programs that are built already.
python-test: $(if $(EGGSFS_PROGRAMS),,build)
	@scripts/deps.sh python
	@EGGSFS_PROGRAMS=$(or $(EGGSFS_PROGRAMS),$(BIN)) client/python/make.sh test $(ARGS)

.PHONY: python-install doors-test s3-tools s3-test tables-test bench-doors bench-tenants crates
PYTHON := $(CARGO_TARGET_DIR)/python-tests/bin/python
python-install:
	@scripts/deps.sh python
	@client/python/make.sh install

# The same files through library, mount, object_store, Python and S3, while processes die.
doors-test: tools python-install
	EGGS_PYTHON=$(PYTHON) $(BIN)/eggstests run --workload doors --nemesis none,kill,hunt --time $(CHAOS_SECONDS) $(ARGS)

# These need root.
WITH_CLUSTER := PATH="$(BIN):$$PATH" scripts/with-cluster.sh
S3_TOOLS := $(CARGO_TARGET_DIR)/s3-tools
s3-tools: deps-test
	client/s3/tests/other_clients.sh install $(S3_TOOLS)

s3-test: build s3-tools
	$(WITH_CLUSTER) client/s3/tests/other_clients.sh run $(S3_TOOLS)

TABLES := $(CARGO) test --manifest-path client/object-store/tables/Cargo.toml --target-dir $(CARGO_TARGET_DIR)/tables
tables-test: deps-test build
	@scripts/deps.sh tables
	$(TABLES) --no-run
	$(WITH_CLUSTER) $(TABLES) --offline

bench-doors: build python-install s3-tools
	$(WITH_CLUSTER) client/python/benchmarks/doors.sh $(PYTHON) $(S3_TOOLS)/bin/weed

# The client library and the crates below it, as a registry takes them. Each package is compiled by itself.
crates:
	$(CARGO) package --locked $(addprefix -p eggs-,proto machine trace rpc cluster erasure audit client object-store) $(ARGS)

# Fails if a tool worked according to docs/use/applications.md and does not any more.
applications: build
	python3 chaos/applications/run.py --programs $(BIN) $(ARGS)

# Pages, and the codec of the kernel client, that tests compare with the code.
.PHONY: reference
reference: build
	UPDATE_EXPECT=1 $(CARGO) nextest run --release --locked $(TESTS) -E 'test(/the_page_of_|the_kernel_codec/)'

bench: $(MEASURED) limits
	$(BENCH) $(ARGS)

# What this machine can do at best.
limits: build
	$(CARGO) build --release --locked -p eggs-raft --example limits

# Metadata in depth, next to the limits of this machine.
bench-meta: $(MEASURED) limits
	$(BENCH) $(ARGS) meta $(META)

# The same with very many files in the name space, in turns with a cluster without them; needs 10 GB and a quarter of an hour or more.
FILES ?= 10000000
bench-meta-large: META = --clients 64 --entries 0 --files $(FILES)
bench-meta-large: bench-meta

# Content in depth, next to the limits of this machine. The programs of BASELINE run first, with their own library.
bench-data: $(MEASURED)
	$(if $(BASELINE),$(BASELINE)/eggsbench $(ARGS) data $(DATA))
	$(BENCH) $(ARGS) data $(DATA)

# Small files and directory trees through the mount; with BASELINE two builds take turns.
BASELINE ?=
bench-mount: $(MEASURED)
	$(if $(BASELINE),BASELINE=$(BASELINE)) $(BENCH) $(ARGS) mount $(MOUNT)

bench-repair: $(MEASURED)
	$(BENCH) $(ARGS) repair

# One identity beside another that floods the cluster.
bench-tenants: $(MEASURED)
	$(BENCH) $(ARGS) tenants

# How long groups are without a leader: KILLS times the process that leads the most is killed.
KILLS ?= 100
bench-failover: $(MEASURED)
	$(BENCH) $(ARGS) failover --kills $(KILLS)

clean:
	$(CARGO) clean
