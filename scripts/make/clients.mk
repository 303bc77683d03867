## Python, S3 and other programs

python-wheel:
	@scripts/deps.sh python
	@client/python/make.sh wheel $(ARGS)

PYTHON := $(CARGO_TARGET_DIR)/python-tests/bin/python
# The wheel of the tests has debug assertions, and compiles in a third of the time.
python-install:
	@scripts/deps.sh python
	@client/python/make.sh install

pytest = cd client/python && EGGSFS_PROGRAMS=$(or $(EGGSFS_PROGRAMS),$(BIN)) $(1) -P -m pytest -q -p no:cacheprovider $(ARGS)
python-test: python-install $(if $(EGGSFS_PROGRAMS),,build) ## tests the Python package on a small cluster; ARGS=... for pytest
	$(call pytest,$(PYTHON))

python-large-test: $(if $(EGGSFS_PROGRAMS),,build) ## the same with torch and Ray; needs micromamba
	@scripts/deps.sh python
	@client/python/make.sh install-large
	$(CARGO_TARGET_DIR)/python-large-tests/bin/python -c 'import ray, torch, torchdata' # or pytest would skip their tests
	$(call pytest,$(CARGO_TARGET_DIR)/python-large-tests/bin/python) -rs # scripts/stages.sh reads what was skipped

interfaces-test: tools python-install ## checks one history through library, mount, object_store, Python and S3
	EGGS_PYTHON=$(PYTHON) $(BIN)/eggstests run --workload interfaces --nemesis none,kill,hunt --time $(CHAOS_SECONDS) --seed $(SEED) $(ARGS)

S3_TOOLS := $(CARGO_TARGET_DIR)/s3-tools
CAN_TEST_S3 := $(and $(IS_ROOT),$(shell command -v micromamba))
s3-tools: deps-test
	$(if $(CAN_TEST_S3),client/s3/tests/other_clients.sh install $(S3_TOOLS))

s3-test: build s3-tools ## runs real clients and a public suite against eggss3; needs root and micromamba; ARGS=... for pytest
	$(call require,$(CAN_TEST_S3),root and micromamba)
	@scripts/deps.sh test cluster-test s3
	PATH="$(BIN):$$PATH" scripts/with-cluster.sh client/s3/tests/other_clients.sh run $(S3_TOOLS) $(ARGS)

TABLES := cargo test --manifest-path client/object-store/tables/Cargo.toml --target-dir $(CARGO_TARGET_DIR)/tables
tables-test: deps-test build ## runs DataFusion, Delta Lake and Lance on the object store; needs root
	@scripts/deps.sh tables
	$(TABLES) --no-run
	PATH="$(BIN):$$PATH" scripts/with-cluster.sh $(TABLES) --offline

# It fails if a tool worked according to the page and does not any more.
applications: build
	python3 chaos/applications/run.py --programs $(BIN) $(ARGS)

applications-test: build ## runs the tools of the field on the mount; unlike `make applications`, it writes no page
	python3 chaos/applications/run.py --programs $(BIN) --check $(ARGS)

databases-test: build ## takes each of SQLite, RocksDB, LMDB, DuckDB and PostgreSQL through a fault that SEED chooses; needs root
	$(call require,$(IS_ROOT),root)
	cd chaos/applications && python3 -B -m databases --programs $(BIN) --short $(ARGS)

databases-long-test: build ## takes all of them through each fault; needs root; ARGS='--fault full_quota' for one
	$(call require,$(IS_ROOT),root)
	cd chaos/applications && python3 -B -m databases --programs $(BIN) $(ARGS)
