# SPDX-License-Identifier: GPL-2.0-only
# Builds eggsfs.ko in BUILD, for the kernel whose build folder is KDIR. KARGS goes to the kernel's make, such as "ARCH=um".
KDIR ?= /lib/modules/$(shell uname -r)/build
BUILD ?= build
KARGS ?=
SOURCES := Kbuild $(wildcard *.h $(addsuffix /*.[ch],codec codec/generated net cluster read write vfs tests/planted))

all: module

module: $(BUILD)/conftest.h
	cp -pu --parents $(SOURCES) $(BUILD)/
	$(MAKE) -C $(KDIR) M=$(abspath $(BUILD)) W=1 $(KARGS) modules

$(BUILD)/conftest.h: conftest.sh
	mkdir -p $(BUILD)
	./conftest.sh $(KDIR) $(KARGS) >$@.new
	mv $@.new $@

# The codec alone, in user space.
GOLDEN := $(wildcard ../common/proto/tests/golden/*.rs ../golden/messages/*.txt) ../blob/erasure/tests/coding.rs
codec-test:
	mkdir -p $(BUILD)
	tests/golden.sh $(GOLDEN) >$(BUILD)/golden.inc
	$(CC) -std=gnu11 -Wall -Wextra -Werror -g -O1 -fsanitize=address,undefined -fno-sanitize-recover=all -I. -I$(BUILD) \
		-o $(BUILD)/codec-test tests/codec.c codec/*.c codec/generated/protocol.c
	$(BUILD)/codec-test

test: codec-test
	./test.sh

clean:
	rm -rf $(BUILD)

.PHONY: all module codec-test test clean
