## `make bench WHAT=...`: docs/benchmarks. They measure the programs of `make dist`; MEASURED=quick measures those of `make build`

# Only a run with the usual options replaces the published figures.
PUBLISH = $(if $(filter-out MEASURED=% WHAT=%,$(MAKEOVERRIDES))$(ARGS),--unpublished $(CARGO_TARGET_DIR)/results)
ROUNDS ?= 1
RECORD = scripts/figures.py record --rounds $(ROUNDS) $(PUBLISH) $(@:bench-sim-%=sim-%) $(MEASURED) --
BENCH = $(RECORD) $(MEASURED_BIN)/eggsbench --json $(ARGS)
BUILD_MEASURED = $(if $(filter dist,$(MEASURED)),$(BUILD_DIST),cargo build $(QUICK))

bench-programs: $(MEASURED_TARGET)
	$(BUILD_MEASURED) --bin eggsbench

bench: bench-programs
	$(BENCH)

PEERS ?= ceph moosefs
RUN_JOBS = PEERS="$(PEERS)" PATH="$(MEASURED_BIN):$$PATH" $(RECORD) scripts/with-cluster.sh chaos/bench/jobs/run.sh $(JOB_PACKAGES) --json
job-programs: $(MEASURED_TARGET) $(JOB_PACKAGES)
	@for peer in $(PEERS); do scripts/deps.sh $$peer || exit; done

# Each round starts all systems anew, because they keep deleted files for a while.
bench-jobs: ROUNDS = 3
bench-jobs: job-programs ## whole jobs on the mount, beside CephFS and MooseFS; needs root and 45 GB; PEERS=moosefs, ROUNDS=1 or JOBS="--only tar,find" for less
	$(RUN_JOBS) $(JOBS)

bench-jobs-delayed bench-jobs-hung: PEERS = moosefs
bench-jobs-delayed: job-programs ## the jobs of training with a round trip of 2 ms
	@scripts/deps.sh cluster-test
	DELAYED=1 $(RUN_JOBS) --only training,accelerators $(JOBS)

bench-jobs-hung: job-programs ## the jobs of training while one server of disks hangs
	$(RUN_JOBS) --only training,accelerators --hung-disk $(JOBS)

bench-jobs-cached: override PEERS = local
bench-jobs-cached: ROUNDS = 3
bench-jobs-cached: $(MEASURED_TARGET) $(JOB_PACKAGES) ## epochs through a cache, beside the local disk that has the cache
	CACHED=1 $(RUN_JOBS) --only "training: write,training: epoch,training: later" $(JOBS)

bench-mirror: bench-programs ## snapshot and mirror of 100,000 files, beside rclone sync; MIRROR="--files 3000" for less
	@scripts/deps.sh rclone
	$(BENCH) mirror $(MIRROR)

bench-scale: bench-programs ## registry, shards and collector with 10, 100 and 1,000 hosts; SCALE="--hosts 100" for less
	$(BENCH) scale $(SCALE)

bench-site: bench-programs ## backup, restore, restart, repair and more with ten million files; SITE="--files 1000000" for less
	$(BENCH) site $(SITE)

# The link decides its results, so the quick build is enough.
bench-links: override MEASURED = quick
bench-links: tools ## a mount behind links of 20 to 1,000 Mbit/s, beside plain TCP; needs root
	@scripts/deps.sh cluster-test
	$(RECORD) $(BIN)/eggsbench --json $(ARGS) links

bench-tenants: bench-programs ## the latency of one identity while another floods the cluster
	$(BENCH) tenants

bench-s3: $(MEASURED_TARGET) ## uploads, downloads and a listing beside SeaweedFS and MinIO; needs root and micromamba; S3="--keys 10000" for less
	@scripts/deps.sh seaweedfs minio
	PATH="$(MEASURED_BIN):$$PATH" $(RECORD) scripts/with-cluster.sh client/s3/benchmarks/run.sh $(S3)

bench-kmod: $(MEASURED_TARGET) uml ## compares the kernel client with the FUSE client in one guest
	UML=$(UML) PROGRAMS=$(MEASURED_BIN) PARTS=bench FIGURES_FD=3 $(RECORD) sh -c 'kmod/test.sh 3>&1 1>&2'

bench-ci: override MEASURED = quick
bench-ci: ## the minutes of each stage of CI that runs tests, and its slowest tests
	$(RECORD) scripts/time_ci.py

# Their results do not depend on the build.
bench-sim-repair bench-sim-durability: override MEASURED = quick
bench-sim-repair: deps ## simulates how long repair takes with 100 to 10,000 disks
	cargo build $(QUICK) --example repair
	$(RECORD) $(BIN)/examples/repair

bench-sim-durability: deps ## compares how durable erasure schemes are
	cargo build $(QUICK) --example durability
	$(RECORD) $(BIN)/examples/durability
