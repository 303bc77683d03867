## Parts of `make test`

# scripts/stages.sh runs targets one after the other, and those with a + beside them, with the processor time that is left.
TEST_STAGES := deps-test test-programs +check +doc-test unit promise-test
REST_STAGES := deps-test-all book test-programs \
	+s3-tools +python-install +checked-programs +kmod-guest cluster-test s3-test wait \
	+sim-test +sim-bugs +otlp-test +feature-check python-test kmod-test wait raft-crash
# CI has 90 minutes on two cores. It leaves out these stages, and the slow parts of the kernel client's test.
SLOW_STAGES := +rocksdb-test fuzz
CI_KMOD_PARTS := reading names files hosts

test: #! checks format, lints, unit tests, and each promise on real processes
	@scripts/stages.sh 'make test' $(TEST_STAGES)

test-all: #! also long cluster tests, planted bugs, fuzzing, the kernel client, Python and S3 clients
	@scripts/stages.sh 'make test-all' $(TEST_STAGES) wait $(REST_STAGES) $(SLOW_STAGES)

# Reports that a stage cannot run here, and why. The summary of the stages repeats it.
skip = echo 'skipped: $@ $(1)' | tee -a $${STAGE_NOTES:-/dev/null}
# nextest PROFILE: .config/nextest.toml has the profiles. With a list of the test programs, it does not wait for other builds.
TEST_LIST := $(CARGO_TARGET_DIR)/test-programs.json
nextest = cargo nextest run --profile $(1) --binaries-metadata $(TEST_LIST)

deps-test: deps ## installs what `make test` needs
	@scripts/deps.sh test

test-programs: deps-test ## builds the programs and the tests
	cargo build $(QUICK) --tests $(addprefix --bin ,$(PROGRAMS) eggstests)
	@cargo nextest list --cargo-quiet $(QUICK) --tests --list-type binaries-only --message-format json >$(TEST_LIST)

check: deps-test #! checks format, lints, layout, pages and licences
	cargo fmt --all --check
	cargo clippy $(QUICK) --all-targets -- -D warnings
	cargo test --quiet $(QUICK) --test lint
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

test-rest: ## runs what CI adds to `make test`
	@PARTS='$(CI_KMOD_PARTS)' scripts/stages.sh 'make test-rest' $(REST_STAGES)

deps-test-all: deps-test ## installs what `make test-all` needs
	@scripts/deps.sh cluster-test python $(if $(CAN_TEST_S3),s3) $(if $(HAS_GUEST),kmod)

cluster-test: test-programs ## runs all other cluster tests
	@scripts/deps.sh cluster-test
	$(call nextest,cluster) -E 'not ($(PROMISE_TESTS))' $(ARGS)

# A build with debug assertions, planted bugs and simulated disks. No program has any of them.
CHECKED := $(QUICK) --config .cargo/checked.toml --features eggs-sim/bugs,eggs-raft/sim,eggs-raft/bugs --test bugs --test sim --test crash

checked-programs: deps-test
	cargo build $(CHECKED)

sim-test: checked-programs ## simulates 10,000 seconds of clusters with faults
	cargo nextest run --profile sim $(CHECKED) -E 'binary(sim) & test(/^seeds::part_/)'

sim-bugs: checked-programs ## plants bugs, each of which the simulation must find
	cargo nextest run --profile sim-bugs $(CHECKED) -E 'binary(bugs)'

CRASH_SECONDS ?= 40
# With CRASH_SECONDS=N each run has new seeds, and a line in this file.
CRASH_NOTES := $(if $(filter command environment,$(firstword $(origin CRASH_SECONDS))),CRASH_NOTES=$(CARGO_TARGET_DIR)/raft-crash.tsv)
raft-crash: checked-programs ## runs Raft over disks that crash at each write; CRASH_SECONDS=600 searches longer
	CRASH_SECONDS=$(CRASH_SECONDS) $(CRASH_NOTES) cargo nextest run --profile raft-crash $(CHECKED) -E 'binary(crash)'

rocksdb-test: deps-test ## tests the stores with RocksDB compiled from its source, if the other tests use a ready-made one
	@if [ -e .cargo/rocksdb.toml ]; then \
		cargo nextest run --profile rocksdb --locked -p eggs-raft --lib --config .cargo/compiled-rocksdb.toml; \
	else $(call skip,has nothing to add: all other tests use a compiled RocksDB); fi

otlp-test: deps-test ## exports a trace to a collector, with the feature that only `make dist` turns on
	cargo test --quiet --release --locked -p eggs-rpc --features eggs-trace/otlp --test rpc -- --ignored otlp::export

feature-check: deps-test ## checks that the code of `make upgrade-test` and `make chaos-bugs` compiles
	cargo check --quiet $(QUICK) --bin eggsbugs --features eggs-harness/bugs,eggs-meta-server/next-level

fuzz-programs: deps
	@scripts/deps.sh fuzz
	@scripts/fuzz.sh 0

FUZZ_SECONDS ?= 12
fuzz: fuzz-programs ## looks for messages that do harm; FUZZ_SECONDS=600 searches longer in each family of messages
	@scripts/fuzz.sh $(FUZZ_SECONDS)

## Longer searches, outside of `make test-all`

sim: deps ## simulates whole clusters on all cores; ARGS="--minutes 60" searches longer
	cargo build $(QUICK) --bin eggs-sim
	$(BIN)/eggs-sim $(ARGS)

CHAOS_SECONDS ?= 60
CHAOS_NEMESES := none,kill,pause,hunt,roll,rot,partition,flaky,clock,full,slow,fsync,clients,power,replace,members,lost,behind,reset,copies,survivor,all
CHAOS = $(BIN)/eggstests run --time $(CHAOS_SECONDS) --out chaos-results $(ARGS)
chaos: tools ## runs real processes under every nemesis, and checks the histories; CHAOS_SECONDS=600 runs longer
	$(CHAOS) --workload all --nemesis $(CHAOS_NEMESES)
	$(if $(IS_ROOT),$(CHAOS) --workload all --nemesis packets,@$(call skip,needs root to lose packets))
	$(CHAOS) --workload files --nemesis none,kill,rot,still,domains,filled
	$(CHAOS) --workload versions --nemesis drain,restore

chaos-bugs: tools ## plants bugs in real processes, each of which `make chaos` must find
	cargo run --release --locked -p eggs-harness --features bugs --bin eggsbugs -- $(ARGS)

# Twenty times from the revision OLD to this one, and back. With an empty OLD, from this revision to one with an artificial
# feature level. The programs stay in $(CARGO_TARGET_DIR)/upgrade.
ROUNDS ?= 40
# The last tag, if there is one.
OLD ?= $(shell git describe --tags --match 'v[0-9]*' --abbrev=0 HEAD^ 2>/dev/null)
upgrade-test: build ## upgrades and downgrades a loaded cluster, server by server; OLD=REVISION names the other version
	@scripts/upgrade.sh $(ROUNDS) $(OLD)

alerts-test: build ## breaks a cluster, and looks for the alerts in Prometheus
	@scripts/deps.sh test cluster-test
	python3 packages/test/alerts.py $(BIN) $(ARGS)

## Generated files

reference: test-programs ## writes the pages that come from the code, and the codec of the kernel client
	UPDATE_EXPECT=1 $(call nextest,default) -E 'test(/the_page_of_|the_kernel_codec/)'
