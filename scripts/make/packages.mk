## Releases and packages: docs/operate/packages.md

dist: #! builds the programs for production, with all optimizations; takes about 40 minutes
	@scripts/deps.sh build
	@scripts/dist.sh

train: ## like `make dist`, with a new profile of a cluster at work
	@scripts/deps.sh build
	@scripts/dist.sh --train

PREFIX ?= /usr/local
install: dist #! puts those programs into /usr/local/bin; PREFIX=... for another place, DESTDIR=... for a package
	install -d $(DESTDIR)$(PREFIX)/bin
	install -m 755 $(addprefix $(DIST)/,$(PROGRAMS)) $(DESTDIR)$(PREFIX)/bin

DEB ?= $(CARGO_TARGET_DIR)/deb
PACKED ?= $(DIST)
deb: deps $(if $(filter $(DIST),$(PACKED)),dist) #! makes Debian packages of those programs; PACKED=DIR for others
	@scripts/deps.sh deb
	packages/build.sh $(PACKED) $(DEB)

deb-lint: deb ## checks the packages with lintian
	lintian --allow-root --fail-on error,warning $(DEB)/*.deb

deb-test: deb ## deploys, upgrades, removes and mounts them on hosts in namespaces; needs root
	python3 packages/test/deploy.py $(DEB) $(CARGO_TARGET_DIR)/deb-hosts
	python3 packages/test/lifecycle.py $(DEB) $(CARGO_TARGET_DIR)/deb-hosts
	python3 packages/test/mounts.py $(DEB) $(CARGO_TARGET_DIR)/deb-hosts

nfs-test: build ## exports a cluster with NFS-Ganesha, and mounts it in a Linux guest; ARGS='locks 4.2' for some cases
ifneq ($(HAS_GUEST),)
	@scripts/deps.sh nfs
	python3 -B packages/test/nfs.py $(BIN) $(ARGS)
else
	@$(call skip,needs root and x86-64)
endif

image: deps $(if $(filter $(DIST),$(PACKED)),dist) ## makes an OCI image of the same programs, without a daemon
	@scripts/deps.sh image
	packages/image.sh $(CARGO_TARGET_DIR)/image $(addprefix $(PACKED)/,$(PROGRAMS))

KUBERNETES := $(CARGO_TARGET_DIR)/kubernetes
kubernetes-test: build ## installs both Helm charts on a Kubernetes node in namespaces, and uses volumes; needs root
	@scripts/deps.sh image kubernetes
	image=$$(BASE_CACHE=$(KUBERNETES) packages/image.sh $(KUBERNETES) $(addprefix $(BIN)/,$(PROGRAMS))) && \
		python3 packages/test/kubernetes.py $$image $(BIN) $(EGGSFS_CACHE)/kubernetes

crates: ## packs the client library and the crates below it for a Rust registry
	cargo package --locked $(addprefix -p eggs-,proto machine trace rpc cluster authorize erasure fsck client object-store) $(ARGS)
