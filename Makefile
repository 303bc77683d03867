# Two commands are enough: `make run` starts a cluster, and `make test` checks its promises. `make help` lists the targets.

include scripts/make/settings.mk
STAGE = $(MAKE) -f scripts/make/stages.mk
# Prints the rules that end with ## and a text, each below its heading.
LIST = awk 'sub(/^\#\# /, "") { title = "\n" $$0 "\n"; next } /^[a-z0-9-]+:.* \#\# / { \
	name = $$1; sub(/:.*/, "", name); sub(/^bench-/, "", name); sub(/.* \#\# /, ""); printf "%s  %-18s %s\n", title, name, $$0; title = "" }'

help:
	@$(LIST) Makefile

## Running

DIR ?= $(HOME)/eggsfs
run: ## builds and starts a whole cluster in ~/eggsfs; DIR=... for another place, ARGS=... for eggsrun
	@$(STAGE) run-programs
	@echo "programs are in $(BIN): export PATH=\"$(BIN):\$$PATH\""
	@$(BIN)/eggsrun --dir $(DIR) $(ARGS)

bench: ## measures operations per second, throughput, CPU time and memory; WHAT=jobs for another benchmark
	@$(STAGE) bench$(WHAT:%=-%)

clean: ## removes everything that was compiled
	cargo clean

## Testing: docs/develop/testing.md

# scripts/stages.sh runs targets one after the other, and those with a + beside them, with the processor time that is left.
TEST_STAGES := deps-test test-programs unit readme-test
# What CI adds. These stages need no further build of our crates.
CI_STAGES := test-programs +check +doc-test +book +kmod-codec promise-test compatibility-test
# The cheaper ones come first. None runs in the background, so each has the machine to itself.
ALL_STAGES := check doc-test book unit readme-test search-test raft-crash sim-test sim-bugs mount-bugs promise-test fault-test cluster-test \
	compatibility-test chaos-test upgrade-test alerts-test databases-test nfs-test s3-test python-test interfaces-test applications-test \
	otlp-test fuzz kubernetes-test kmod-test dist dist-test deb-lint deb-test
# A release also needs the long forms, and the stages that mostly compile or install what other stages do not use.
RELEASE_STAGES := $(ALL_STAGES) dist-long-test release-test rocksdb-test python-large-test tables-test kmod-smp kmod-upgrade-test \
	$(CHAOS_STAGES) chaos-bugs databases-long-test alerts-long-test upgrade-long-test

test: ## runs the unit tests, and tries the promises of the README on real processes; STAGES=... runs just those
	@$(if $(STAGES),$(STAGE) $(STAGES),scripts/stages.sh 'make test' $(TEST_STAGES))

test-ci: ## runs what CI adds to `make test`: the lints and all other promises
	$(if $(STAGES),$(error `make test-ci` runs all of its stages. To run some, use `make test STAGES='$(STAGES)'`))
	@scripts/stages.sh 'make test-ci' $(CI_STAGES)

# Each of these makes a stage test less, or other programs.
NARROWING := ARGS PARTS PACKED OLD ROUNDS CHAOS_SECONDS FUZZ_SECONDS CRASH_SEEDS MOUNT_SEEDS MOUNT_CHECKS EGGS_SEEDS \
	EGGS_BIN_DIR EGGSFS_PROGRAMS MODULE UPDATE_EXPECT PYTEST_ADDOPTS PROPTEST_CASES
test-all: STAGES ?= $(ALL_STAGES)
test-all: ## runs each stage that has not passed on this source, with fresh seeds; needs root; STAGES='fuzz dist' for some
test-release: STAGES ?= $(RELEASE_STAGES)
test-release: ## the same, and then the long stages that a release needs
test-all test-release:
	$(foreach name,$(NARROWING),$(if $(filter command environment,$(origin $(name))),$(error $(name) changes what a stage tests, \
		so `make $@` would record a wrong result. Run that stage by itself)))
	$(if $(if $(strip $(STAGES)),$(filter-out $(RELEASE_STAGES),$(STAGES)),none),$(error STAGES must name some of these: $(RELEASE_STAGES)))
	@SEED=$${SEED:-$$(shuf -i 10000-999999999 -n 1)} scripts/stages.sh --record '$(RELEASE_STAGES)' 'make $@' $(STAGES)

stages: ## lists the values of STAGES and WHAT
	@$(LIST) $(addprefix scripts/make/,test.mk clients.mk kmod.mk packages.mk bench.mk)

## Building

build: ## builds all programs quickly, also the S3 server and the CSI driver
tools: ## also builds eggstests, eggsbench and the simulator
deps: ## installs what a build needs; ROCKSDB=compiled does without a ready-made RocksDB
kmod: ## builds eggsfs.ko; KERNEL=/its/build for another kernel than the newest
book: ## builds the documentation into a searchable book
reference: ## writes the pages that come from the code, and the codec of the kernel client

## Packaging

release: ## builds all files of a release, with their checksums; needs root and micromamba
dist: ## builds the programs for production, with all optimizations
install: ## puts those programs into /usr/local/bin; PREFIX=... for another place
deb: ## makes Debian packages of them
image: ## makes an OCI image of them
python-wheel: ## builds the wheel of `pip install eggsfs`
crates: ## packs the client library for a Rust registry

## Searching for faults

check: ## checks format, lints, layout, pages and licences
sim: ## simulates whole clusters; ARGS="--minutes 60" searches longer
chaos: ## runs real processes under every nemesis; CHAOS_SECONDS=600 runs longer
soak: ## runs a release for two hours under load and faults, and writes a report; ARGS="--minutes 20" for less
fuzz: ## looks for messages that do harm; FUZZ_SECONDS=600 searches longer
upgrade-test: ## upgrades and downgrades a loaded cluster; OLD=REVISION names the other version
applications: ## runs the tools of the field on the mount, and writes their page

build tools deps kmod book reference release dist install deb image python-wheel crates check sim chaos soak fuzz upgrade-test applications:
	@$(STAGE) $@

# No target is a file.
.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' $(MAKEFILE_LIST))
