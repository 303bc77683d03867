## Releases and packages: docs/operate/packages.md

# With jemalloc, the export of traces, and a RocksDB that is compiled and linked statically.
BUILD_DIST := ROCKSDB_COMPILE=1 scripts/portable.sh cargo build --profile dist --locked --workspace \
	--no-default-features --features jemalloc,eggs-trace/otlp
dist:
	@scripts/deps.sh build
	$(BUILD_DIST) $(addprefix --bin ,$(PROGRAMS))
	@scripts/stamp.sh $(addprefix $(DIST)/,$(PROGRAMS))
	@echo "programs are in $(DIST)"

PREFIX ?= /usr/local
install: dist
	install -d $(DESTDIR)$(PREFIX)/bin
	install -m 755 $(addprefix $(DIST)/,$(PROGRAMS)) $(DESTDIR)$(PREFIX)/bin

DEB ?= $(CARGO_TARGET_DIR)/deb
PACKED ?= $(DIST)
deb: deps $(if $(filter $(DIST),$(PACKED)),dist)
	@scripts/deps.sh deb
	packages/build.sh $(PACKED) $(DEB)

deb-lint: deb ## checks the packages with lintian
	lintian --allow-root --fail-on error,warning $(DEB)/*.deb

deb-test: deb ## deploys, upgrades, removes and mounts them on hosts in namespaces; needs root
	python3 packages/test/deploy.py $(DEB) $(CARGO_TARGET_DIR)/deb-hosts
	python3 packages/test/lifecycle.py $(DEB) $(CARGO_TARGET_DIR)/deb-hosts
	python3 packages/test/mounts.py $(DEB) $(CARGO_TARGET_DIR)/deb-hosts

nfs-test: build ## exports a cluster with NFS-Ganesha, and mounts it in a Linux guest; ARGS='locks 4.2' for some cases
	$(call require,$(HAS_GUEST),root and x86-64)
	@scripts/deps.sh nfs
	python3 -B packages/test/nfs.py $(BIN) $(ARGS)

image: deps $(if $(filter $(DIST),$(PACKED)),dist)
	@scripts/deps.sh image
	packages/image.sh $(CARGO_TARGET_DIR)/image $(addprefix $(PACKED)/,$(PROGRAMS))

RELEASE ?= $(CARGO_TARGET_DIR)/release-files
release: deb image python-wheel book
	@scripts/deps.sh release
	packages/release.sh $(RELEASE) $(addprefix $(PACKED)/,$(PROGRAMS))

release-test: release ## tries the files of a release: as a user, on glibc 2.28, without AVX2, and on three hosts; needs root
	@scripts/deps.sh release-test
	$(EGGSFS_CACHE)/actionlint/bin/actionlint
	python3 -B packages/test/release.py $(RELEASE) $(CARGO_TARGET_DIR)/deb-hosts

compatibility-test: build ## reads the clusters and buckets that releases have written; ARGS=--write adds those of this build
	@scripts/deps.sh test compatibility-test
	packages/test/compatibility.sh $(BIN) $(ARGS)

soak: release
	@scripts/deps.sh soak plots
	older=$$(scripts/older.sh $(OLD)) && \
		PYTHONPATH=packages/test:scripts /usr/bin/python3 -B chaos/soak/run.py $(RELEASE) $$older/release $(CARGO_TARGET_DIR)/soak --seed $(SEED) $(ARGS)

KUBERNETES := $(CARGO_TARGET_DIR)/kubernetes
kubernetes-test: build ## installs both Helm charts on a Kubernetes node in namespaces, and uses volumes; needs root
	@scripts/deps.sh image kubernetes
	image=$$(BASE_CACHE=$(KUBERNETES) packages/image.sh $(KUBERNETES) $(addprefix $(BIN)/,$(PROGRAMS))) && \
		python3 packages/test/kubernetes.py $$image $(BIN) $(EGGSFS_CACHE)/kubernetes

crates:
	cargo package --locked $(addprefix -p eggs-,proto machine collections trace rpc cluster erasure fsck client object-store) $(ARGS)
