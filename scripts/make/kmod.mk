## The kernel client: kmod/README.md

# The guest needs root, and User-mode Linux exists only for x86.
HAS_GUEST = $(and $(IS_ROOT),$(filter x86_64,$(shell uname -m)))

deps-kmod: deps
	@scripts/deps.sh kmod

KERNEL ?= $(lastword $(sort $(wildcard /lib/modules/*/build)))
kmod:
	@test -n "$(KERNEL)" || { echo "there are no kernel headers: apt-get install linux-headers-$$(dpkg --print-architecture)" >&2; exit 1; }
	$(MAKE) -C kmod KDIR=$(KERNEL)

kmod-codec: ## tests its codec in user space, with sanitizers
	$(MAKE) -C kmod codec-test

UML_DEBUG ?= $(EGGSFS_CACHE)/uml-debug
kmod-guest: $(if $(HAS_GUEST),deps-kmod)
	$(if $(HAS_GUEST),kmod/tests/uml.sh $(UML_DEBUG) debug)

PARTS ?=
kmod-test: build kmod-guest kmod-codec ## runs it in User-mode Linux with KASAN, lockdep and kmemleak; PARTS='names files' for some
	$(call require,$(HAS_GUEST),root and x86-64)
	$(MAKE) kmod
	kmod/tests/bugs.sh $(UML_DEBUG)
	UML=$(UML_DEBUG) LEAKS=1 PARTS='$(PARTS)' kmod/test.sh

SMP ?= $(EGGSFS_CACHE)/smp
kmod-smp: deps-kmod build ## runs parts of that test in QEMU, with two processors
	scripts/deps.sh smp
	kmod/tests/uml.sh $(SMP) smp
	UML=$(SMP) PARTS='$(or $(PARTS),smp names files)' kmod/test.sh

UML ?= $(EGGSFS_CACHE)/uml
uml: deps-kmod ## installs Debian's User-mode Linux, which is faster
	@test -x $(UML)/linux || kmod/tests/uml.sh $(UML)

kmod-upgrade-test: build uml ## keeps the module of the last release mounted while its cluster is upgraded
	$(call require,$(HAS_GUEST),root and x86-64)
	older=$$(scripts/older.sh $(OLD)) && OLDER=$$older UML=$(UML) PARTS=upgrade kmod/test.sh

kmod-kernels: ## builds it for all kernels of Debian, and writes kmod/kernels.md
	kmod/tests/kernels.sh $(dir $(UML))kernels
