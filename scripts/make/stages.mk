# The steps behind the targets of the Makefile. `make stages` lists those that end with ## and a text.

include scripts/make/settings.mk

## Building

run-programs: deps
	cargo build $(QUICK) $(addprefix --bin ,$(RUN_PROGRAMS))

build: deps
	cargo build $(QUICK) $(addprefix --bin ,$(PROGRAMS))

tools: deps
	cargo build $(QUICK) --bins

deps:
	@scripts/deps.sh build
	@scripts/rocksdb.sh

book:
	@scripts/deps.sh book
	@scripts/book.py $(EGGSFS_CACHE)/mdbook/bin/mdbook $(CARGO_TARGET_DIR)/book

include $(addprefix scripts/make/,test.mk clients.mk kmod.mk packages.mk bench.mk)

# No target is a file.
.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' $(MAKEFILE_LIST))
