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

unit: test-programs ## runs the tests that start no whole cluster; ARGS=... for nextest
	$(call nextest,unit) $(ARGS)

# named_tests PAGE,START-OF-ROW,COLUMN: the cluster tests that a column of a table names, as a filter for nextest.
named_tests = (binary(harness) & test(/^($(shell grep -E '^\| $(2)' $(1) | cut -d'|' -f$(3) | \
	grep -oE '[a-z0-9_:]+' | sort -u | paste -sd'|'))(::|$$)/))
README_TESTS = $(call named_tests,docs/develop/testing.md,\*\*,3)
PROMISE_TESTS = $(call named_tests,docs/use/semantics.md,[A-Z][0-9]+ \|,4)

readme-test: test-programs ## tries the promises of the README on real clusters
	$(call nextest,readme) -E '$(README_TESTS)' $(ARGS)

## Parts of `make test-ci`, which also runs book, kmod-codec and compatibility-test

check: deps-test ## checks format, lints, layout, pages and licences
	cargo fmt --all --check
	cargo clippy $(QUICK) --all-targets -- -D warnings
	cargo test --quiet $(QUICK) --test lint
	@scripts/figures.py check
	@scripts/deny.sh
	@cargo fetch --locked --manifest-path client/python/Cargo.toml # it has a lock file of its own, which must fit

doc-test: deps-test ## runs the examples in the documentation of the code
	cargo test --quiet $(QUICK) --doc

promise-test: test-programs ## runs the other cluster tests that docs/use/semantics.md names
	$(call nextest,promises) -E '$(PROMISE_TESTS) - $(README_TESTS)' $(ARGS)

## Further parts of `make test-all` and `make test-release`

FAULT_TESTS := binary(harness) & test(/^(mount_model|posix_suite|identities)::|^chaos::(runs_that_have_failed|.*_under_all_faults|.*_power_cuts)/)
fault-test: test-programs ## runs the other cluster tests that find most: mixed faults, POSIX suites, models of the mount, identities
	@scripts/deps.sh fault-test
	$(call nextest,faults) -E '$(FAULT_TESTS)' $(ARGS)

search-test: test-programs ## runs the simulations and power cuts that are too long for `unit`
	$(call nextest,search) $(ARGS)

# The programs of `make dist` need eggstests beside them, because it injects the faults.
on_dist = ln -sf $(BIN)/eggstests $(DIST)/ && EGGS_BIN_DIR=$(DIST) $(call nextest,promises) -E '$(1)' $(ARGS)
dist-test: dist test-programs ## tries the promises of the README on the programs of `make dist`
	$(call on_dist,$(README_TESTS))

dist-long-test: dist test-programs ## the same with all other promises
	$(call on_dist,$(PROMISE_TESTS) - $(README_TESTS))

cluster-test: test-programs ## runs all remaining cluster tests
	@scripts/deps.sh cluster-test
	$(call nextest,cluster) -E 'not ($(README_TESTS) | $(PROMISE_TESTS) | $(FAULT_TESTS))' $(ARGS)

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
# The kinds of faults that `eggstests list` describes.
NEMESES_PASSING := none,kill,pause,hunt,roll,rot,partition,flaky,clock,full,slow,fsync,clients,power,all
NEMESES_OF_REPLICAS := replace,members,lost,behind,reset,copies,survivor
NEMESES_OF_FILES := none,kill,rot,still,domains,filled,ruin
NEMESES_OF_VERSIONS := drain,restore
NEMESES_OF_SITES := slowlink,oneway,mtu,freeze
COMMA := ,
# draw LIST: one of its entries other than `none`, chosen by the seed.
draw = $(shell echo $(patsubst none$(COMMA)%,%,$(1)) | awk -F, '{ print $$($(SEED) % NF + 1) }')

chaos-test: tools ## runs one kind of fault from each part of `make chaos`; SEED=N chooses them
	@scripts/deps.sh cluster-test
	$(CHAOS) --workload all --nemesis $(call draw,$(NEMESES_PASSING)),$(call draw,$(NEMESES_OF_REPLICAS))
	$(CHAOS) --workload files --nemesis $(call draw,$(NEMESES_OF_FILES))
	$(CHAOS) --workload versions --nemesis $(call draw,$(NEMESES_OF_VERSIONS))

chaos:
	@scripts/stages.sh 'make chaos' $(CHAOS_STAGES)

chaos-faults: tools ## the part of `make chaos` with passing faults of processes, networks, clocks and disks
	$(call require,$(IS_ROOT),root to lose packets; `eggstests run` starts the other nemeses)
	@scripts/deps.sh cluster-test
	$(CHAOS) --workload all --nemesis packets
	$(CHAOS) --workload files --nemesis $(NEMESES_OF_SITES)
	$(CHAOS) --workload registers --workers 10 --nemesis depose
	$(CHAOS) --workload all --nemesis $(NEMESES_PASSING)

chaos-replicas: tools ## its part in which replicas move, fall behind or get lost
	$(CHAOS) --workload all --nemesis $(NEMESES_OF_REPLICAS)

chaos-content: tools ## its part in which blocks move or get lost
	$(CHAOS) --workload files --nemesis $(NEMESES_OF_FILES)
	$(CHAOS) --workload versions --nemesis $(NEMESES_OF_VERSIONS)

chaos-bugs: tools ## plants bugs in real processes, each of which `make chaos` must find
	cargo build $(QUICK) --features eggs-harness/bugs --bin eggsbugs
	$(BIN)/eggsbugs --seed $(SEED) $(ARGS)

# A round replaces all servers: those of the revision OLD by this one's, or back. The programs stay in $(CARGO_TARGET_DIR)/upgrade.
# The subject of its commit marks the last release, because a clone may have the branch without its tags.
OLD ?= $(shell git log -1 --format=%h --grep='^Release EggsFS [0-9]' HEAD^)
upgrade-test: test-programs
	@scripts/upgrade.sh $(or $(ROUNDS),2) hunt,behind $(OLD)

upgrade-long-test: test-programs ## `make upgrade-test` with 40 rounds and more kinds of faults
	@scripts/upgrade.sh $(or $(ROUNDS),40) hunt,behind,kill,pause,partition,roll,members,replace,power $(OLD)

alerts-test: build ## tests each alert on made-up series, and a few on a real cluster; needs root
	$(call require,$(IS_ROOT),root)
	@scripts/deps.sh alerts
	python3 packages/test/alerts.py $(BIN) --short

alerts-long-test: build ## breaks a real cluster for each alert; needs root; ARGS=host_down for one case
	$(call require,$(IS_ROOT),root)
	@scripts/deps.sh alerts
	python3 packages/test/alerts.py $(BIN) $(ARGS)

## A longer search, outside of `make test-all`

sim: deps
	cargo build $(QUICK) --bin eggs-sim
	$(BIN)/eggs-sim $(ARGS)

## Generated files

reference: test-programs
	UPDATE_EXPECT=1 $(call nextest,default) -E 'test(/the_page_of_|the_kernel_codec/)'
