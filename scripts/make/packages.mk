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

image: deb ## makes an OCI image of the same programs, without a daemon
	packages/image.sh $(DEB) $(CARGO_TARGET_DIR)/image

crates: ## packs the client library and the crates below it for a Rust registry
	cargo package --locked $(addprefix -p eggs-,proto machine trace rpc cluster authorize erasure fsck client object-store) $(ARGS)
