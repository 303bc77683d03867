# Two commands are enough: `make run` starts a cluster, and `make test` checks its promises.
# `make help` lists the targets that end with #! and a text, `make help-all` those with ##.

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

help:
	@sed -n 's/^\([a-z0-9-]*\):.* #! /\1\t/p' $(MAKEFILE_LIST) | awk -F '\t' '{ printf "make %-9s %s\n", $$1, $$2 }'
	@echo
	@echo '`make help-all` lists the other targets.'

help-all:
	@awk 'sub(/^## /, "") { printf "\n%s\n", $$0; next } \
		/^[a-z0-9-]+:.* ## / { name = $$1; sub(/:.*/, "", name); sub(/.* ## /, ""); printf "  make %-18s %s\n", name, $$0 }' $(MAKEFILE_LIST)

## Building

DIR ?= $(HOME)/eggsfs
run: run-programs #! builds and starts a whole cluster in ~/eggsfs; DIR=... for another place, ARGS=... for eggsrun
	@echo "programs are in $(BIN): export PATH=\"$(BIN):\$$PATH\""
	@$(BIN)/eggsrun --dir $(DIR) $(ARGS)

run-programs: deps ## builds what `make run` starts
	cargo build $(QUICK) $(addprefix --bin ,$(RUN_PROGRAMS))

build: deps #! builds all programs quickly, also the S3 server and the CSI driver
	cargo build $(QUICK) $(addprefix --bin ,$(PROGRAMS))

tools: deps ## also builds eggstests, eggsbench and the simulator
	cargo build $(QUICK) --bins

deps: ## installs what a build needs; ROCKSDB=compiled does without a ready-made RocksDB
	@scripts/deps.sh build
	@scripts/rocksdb.sh

book: #! builds the documentation into a searchable book, and checks its links
	@scripts/deps.sh book
	@scripts/book.py $(EGGSFS_CACHE)/mdbook/bin/mdbook $(CARGO_TARGET_DIR)/book

clean: #! removes everything that was compiled
	cargo clean

include $(addprefix scripts/make/,test.mk clients.mk kmod.mk packages.mk bench.mk)

# No target is a file.
.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' $(MAKEFILE_LIST))
