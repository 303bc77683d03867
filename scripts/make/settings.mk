# All checkouts share one build directory, so that each dependency is compiled once.
export EGGSFS_CACHE ?= $(HOME)/.cache/eggsfs
export CARGO_TARGET_DIR ?= $(EGGSFS_CACHE)/target
export PATH := $(CURDIR)/scripts/compilers:$(PATH)
# The programs of the quick build, and those of `make dist`.
BIN := $(CARGO_TARGET_DIR)/release
DIST := $(CARGO_TARGET_DIR)/dist
# What benchmarks measure: `dist` or `quick`.
MEASURED ?= dist
MEASURED_BIN := $(if $(filter dist,$(MEASURED)),$(DIST),$(BIN))
MEASURED_TARGET := $(if $(filter dist,$(MEASURED)),dist,build)
ARGS ?=
# Always the whole workspace: for some packages, cargo would compile dependencies once more, with other features.
QUICK := --release --locked --workspace
RUN_PROGRAMS := eggsshard eggscdc eggsblocks eggsshuckle eggsgc eggscli eggsfuse eggsrun
PROGRAMS := $(RUN_PROGRAMS) eggss3 eggscsi

IS_ROOT := $(filter 0,$(shell id -u))
MAKEFLAGS += --no-print-directory

# Shifts the seeds of all randomized tests: see chaos/seeds.
SEED ?= 0
export EGGS_SEED = $(SEED)
export PROPTEST_RNG_SEED = $(shell expr $(SEED) + 1)
unexport NEXTEST_RETRIES
CHAOS_STAGES := chaos-content chaos-replicas chaos-faults
