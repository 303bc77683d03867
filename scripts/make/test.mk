## Parts of `make test`

# require CONDITION,WHAT: a stage that cannot run here fails.
require = $(if $(1),,$(error $@ needs $(2)))
# nextest PROFILE: .config/nextest.toml has the profiles. With a list of the test programs, it does not wait for other builds.
TEST_LIST := $(CARGO_TARGET_DIR)/test-programs.json
nextest = cargo nextest run --profile $(1) --binaries-metadata $(TEST_LIST)

# The test of the budgets unpacks and imports NumPy, and so does `make bench WHAT=jobs`.
JOB_PACKAGES := $(CARGO_TARGET_DIR)/jobs/packages
$(JOB_PACKAGES):
	@scripts/deps.sh python
	python3 -m venv $@-pip
	$@-pip/bin/pip install -q --target $@ numpy==2.4.6

deps-test: deps $(JOB_PACKAGES) ## installs what `make test` needs
	@scripts/deps.sh test

test-programs: deps-test ## builds the programs and the tests
	cargo build $(QUICK) --tests $(addprefix --bin ,$(PROGRAMS) eggstests)
	@cargo nextest list --cargo-quiet $(QUICK) --tests --list-type binaries-only --message-format json >$(TEST_LIST)

check: deps-test
	cargo fmt --all --check
	cargo clippy $(QUICK) --all-targets -- -D warnings
	cargo test --quiet $(QUICK) --test lint
	@scripts/figures.py check
	@scripts/deny.sh
	@cargo fetch --locked --manifest-path client/python/Cargo.toml # it has a lock file of its own, which must fit

unit: test-programs ## runs the tests that start no whole cluster; ARGS=... for nextest
	$(call nextest,unit) $(ARGS)

doc-test: deps-test ## runs the examples in the documentation of the code
	cargo test --quiet $(QUICK) --doc

# The cluster tests in the third column of the promises, as a filter for nextest.
PROMISE_TESTS = binary(harness) & test(/^($(shell grep -E '^\| [A-Z][0-9]+ \|' docs/use/semantics.md | cut -d'|' -f4 | \
	grep -oE '[a-z0-9_:]+' | sort -u | paste -sd'|'))(::|$$)/)

promise-test: test-programs ## runs the cluster tests that docs/use/semantics.md names
	$(call nextest,promises) -E '$(PROMISE_TESTS)' $(ARGS)

## Further parts of `make test-all`

dist-test: dist test-programs ## runs the tests of the promises on the programs of `make dist`
	@ln -sf $(BIN)/eggstests $(DIST)/ # it injects the faults
	EGGS_BIN_DIR=$(DIST) $(call nextest,promises) -E '$(PROMISE_TESTS)' $(ARGS)

FAULT_TESTS := binary(harness) & test(/^(mount_model|posix_suite|identities)::|^chaos::(runs_that_have_failed|.*_under_all_faults|.*_power_cuts)/)
fault-test: test-programs ## runs the other cluster tests that find most: mixed faults, POSIX suites, models of the mount, identities
	@scripts/deps.sh fault-test
	$(call nextest,faults) -E '$(FAULT_TESTS)' $(ARGS)

cluster-test: test-programs ## runs all remaining cluster tests
	@scripts/deps.sh cluster-test
	$(call nextest,cluster) -E 'not ($(PROMISE_TESTS) | $(FAULT_TESTS))' $(ARGS)

# A build with debug assertions, planted bugs and simulated disks. No program has any of them.
CHECKED := $(QUICK) --config .cargo/checked.toml --features eggs-sim/bugs,eggs-raft/sim,eggs-raft/bugs --test bugs --test sim --test crash

checked-programs: deps-test
	cargo build $(CHECKED)

sim-test: checked-programs ## simulates 10,000 seconds of clusters with faults
	cargo nextest run --profile sim $(CHECKED) -E 'binary(sim) & test(/^seeds::part_/)'

sim-bugs: checked-programs ## plants bugs, each of which the simulation must find
	cargo nextest run --profile sim-bugs $(CHECKED) -E 'binary(bugs)'

mount-bugs: deps ## plants bugs in the mount, each of which its simulation must find
	cargo build $(QUICK) --features eggs-mount-sim/bugs --bin eggs-mount-sim
	$(BIN)/eggs-mount-sim bugs

raft-crash: checked-programs ## runs Raft over disks that crash at each write; CRASH_SEEDS=500 searches longer
	cargo nextest run --profile raft-crash $(CHECKED) -E 'binary(crash)'

rocksdb-test: deps-test ## tests the stores with RocksDB compiled from its source, and with debug assertions
	cargo nextest run --profile rocksdb --locked -p eggs-raft --lib --config .cargo/compiled-rocksdb.toml

otlp-test: deps-test ## exports a trace to a collector, with the feature that only `make dist` turns on
	cargo test --quiet $(QUICK) --features eggs-trace/otlp --test rpc -- --ignored otlp::export

FUZZ_SECONDS ?= 12
fuzz: deps
	@scripts/deps.sh fuzz
	@scripts/fuzz.sh $(FUZZ_SECONDS)

CHAOS_SECONDS ?= 60
CHAOS = $(BIN)/eggstests run --time $(CHAOS_SECONDS) --seed $(SEED) --out chaos-results $(ARGS)
chaos:
	@scripts/stages.sh 'make chaos' $(CHAOS_STAGES)

chaos-faults: tools ## its part with passing faults of processes, networks, clocks and disks
	$(call require,$(IS_ROOT),root to lose packets; `eggstests run` starts the other nemeses)
	@scripts/deps.sh cluster-test
	$(CHAOS) --workload all --nemesis packets
	$(CHAOS) --workload registers --workers 10 --nemesis depose
	$(CHAOS) --workload all --nemesis none,kill,pause,hunt,roll,rot,partition,flaky,clock,full,slow,fsync,clients,power,all

chaos-replicas: tools ## its part in which replicas move, fall behind or get lost
	$(CHAOS) --workload all --nemesis replace,members,lost,behind,reset,copies,survivor

chaos-content: tools ## its part in which blocks move or get lost
	$(CHAOS) --workload files --nemesis none,kill,rot,still,domains,filled,ruin
	$(CHAOS) --workload versions --nemesis drain,restore

chaos-bugs: tools ## plants bugs in real processes, each of which `make chaos` must find
	cargo build $(QUICK) --features eggs-harness/bugs --bin eggsbugs
	$(BIN)/eggsbugs --seed $(SEED) $(ARGS)

# Twenty times from the revision OLD to this one, and back. The programs stay in $(CARGO_TARGET_DIR)/upgrade.
ROUNDS ?= 40
# The subject of its commit marks the last release, because a clone may have the branch without its tags.
OLD ?= $(shell git log -1 --format=%h --grep='^Release EggsFS [0-9]' HEAD^)
upgrade-test: test-programs
	@scripts/upgrade.sh $(ROUNDS) $(OLD)

alerts-test: build ## breaks a cluster, and looks for the alerts in Prometheus
	@scripts/deps.sh test cluster-test
	python3 packages/test/alerts.py $(BIN) $(ARGS)

## A longer search, outside of `make test-all`

sim: deps
	cargo build $(QUICK) --bin eggs-sim
	$(BIN)/eggs-sim $(ARGS)

## Generated files

reference: test-programs
	UPDATE_EXPECT=1 $(call nextest,default) -E 'test(/the_page_of_|the_kernel_codec/)'
