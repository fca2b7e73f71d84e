# `make run` and `make test` are the two commands; the rest is for those who change Takt.

export CARGO_TARGET_DIR ?= $(HOME)/.cache/takt/target
export TOOLS ?= $(HOME)/.cache/takt/tools
# Tools outlast a checkout, so they are known by what their files say, not by when those were written.
installed = .installed-$(firstword $(shell cd tests/services && cat $1 | cksum))
# One environment has Python and most programs. `make test` installs only the part that it needs.
TEST_PYTHON := $(TOOLS)/python/$(call installed,python.py conda.txt requirements.txt)
PYTHON := $(TOOLS)/python/$(call installed,conda-all.txt requirements-all.txt)
NODE := $(TOOLS)/node_modules/$(call installed,package.json package-lock.json)
COLLECTOR := $(TOOLS)/collector/$(call installed,collector/*)
TAIL_SAMPLING := $(TOOLS)/bin/tail-sampling
VERSITYGW := $(TOOLS)/bin/versitygw
BENCH_PYTHON := $(TOOLS)/bench-python/$(call installed,python.py ../bench-growth/requirements.txt)
SEAWEEDFS := $(TOOLS)/seaweedfs/$(call installed,python.py conda-soak.txt)
KAFKA := $(TOOLS)/kafka/$(call installed,pom.xml)
APPLICATIONS_PYTHON := $(TOOLS)/applications/python/$(call installed,python.py conda.txt ../applications/requirements.txt)
APPLICATIONS_NODE := $(TOOLS)/applications/node/$(call installed,../applications/package*.json)
APPLICATIONS_JAVA := $(TOOLS)/applications/java/$(call installed,../applications/pom.xml)
BUF := $(TOOLS)/node_modules/@bufbuild/buf-linux-$(shell uname -m | sed s/x86_64/x64/)/bin/buf
# The console is part of the binary. Without npm it is left out, and `/console/` says so.
MODULES := web-admin/node_modules/.package-lock.json
CONSOLE := $(if $(shell command -v npm),web-admin/dist/console/index.html.gz)
SDK_MESSAGES := $(wildcard $(addprefix sdk-clients/typescript/src/gen/takt/,*/v1/*.ts */*/v1/*.ts))
CHROMIUM ?= /usr/bin/chromium
HAPROXY ?= /usr/sbin/haproxy
SHELLCHECK ?= /usr/bin/shellcheck
FUZZ_SECONDS ?= 60
CRASH_SECONDS ?= 600
OUTAGE_SECONDS ?= 600
CLUSTER_SECONDS ?= 60
KILLS ?= 100
AWAY_SECONDS ?= 300
LAG_SECONDS ?= 600
CASES ?= 1000000
DAY ?= $(shell date +%Y%m%d)
# Naming a test makes cargo select the same features of the dependencies as for all tests, so that every command shares their builds.
BUILD := cargo build --locked --workspace --test re2
# The quick build has its own directory only for its programs.
BUILD_QUICK := CARGO_BUILD_BUILD_DIR=$(CARGO_TARGET_DIR) $(BUILD) --config .cargo/quick.toml --target-dir $(CARGO_TARGET_DIR)/run
QUICK := $(CARGO_TARGET_DIR)/run/debug/takt
NEXTEST := $(TOOLS)/python/bin/cargo-nextest nextest run --locked --workspace
STAGES := python3 tests/runner/stages.py
SEEDS ?= 50
SDKS := go python rust typescript terraform
BUILT := GRPC_VERBOSITY=ERROR TAKT=$(CARGO_TARGET_DIR)/debug/takt TOOLS=$(TOOLS)
UNITTEST := $(BUILT) $(TOOLS)/python/bin/python -m unittest discover --durations 10
# `verify`, `test` and `release` build in the same directory of an SDK, and may run side by side.
in_sdks = for sdk in $1; do flock --close sdk-clients/$$sdk $(MAKE) --directory sdk-clients/$$sdk $(BUILT) $2 || exit; done
INSTALL := tests/services/install

.PHONY: run quick console check lint clippy rustdoc test test-all build-tests build-programs test-rust test-servers test-random test-programs test-runner test-compat-files test-compat-kafka test-console-units test-console test-sdks test-deploy test-docs test-applications application-tools test-compat docs budgets verify verify-contract fix bench bench-blocks bench-control bench-growth bench-sampling compare-imports bench-generator demo cluster scale chaos scale-test sim-journal bench-scale bench-roles roles crash-test cluster-test sampling-test soak short-soak tempo-test upgrade-test kubernetes-test outage-test store-test week-test fuzz worst-request differential model-test explore accident-test guard-test sim dist-binary image release release-key release-contract deploy-tools tools test-tools debian-packages native

run: quick ## runs the server on localhost with its data in ./takt-data; CONFIG=FILE selects another configuration
	$(QUICK) serve --config $(or $(CONFIG),deploy/try.yaml)

quick: native $(CONSOLE)
	$(BUILD_QUICK) --bin takt

console: web-admin/dist/console/index.html.gz ## builds only the console, for a binary that you build with cargo

check: lint build-tests ## checks formatting and lints, and runs the quickest tests
	$(NEXTEST) --tests --filterset 'not (binary(end_to_end) | binary(api) | test(/^differential::/))'
	cd web-admin && npx vitest run

lint: clippy $(PYTHON) ## checks the formatting and lints of the Rust code and the console, and the spelling
	cd web-admin && npx tsc --noEmit && npx biome check
	$(TOOLS)/python/bin/typos

clippy: native $(CONSOLE)
	cargo fmt --all --check
	cargo clippy --workspace --all-targets --locked --keep-going -- -D warnings

# The example selects the features of the tests, like the test in BUILD.
rustdoc: native $(CONSOLE)
	RUSTDOCFLAGS="-D warnings -A rustdoc::private_intra_doc_links" cargo doc --workspace --lib --bins --example tenants --no-deps --document-private-items --locked

# Each argument of STAGES is a queue of targets, and the queues of a phase run at the same time.
test: native ## runs every test that needs only Rust, Node and Python
	@$(STAGES) build-tests test-tools --then test-rust 'test-compat-files test-console-units test-runner' \
		--note '`make test-all` adds Kafka, object store emulators, Redis, memcached, Prometheus, the Collector, the browser, SDKs, packages, docs, simulations and chaos tests.'

# CI runs the fault tests in these sizes. Their own defaults take hours.
FAULT_SIZES := CLUSTER_SECONDS=10 KILLS=4 AWAY_SECONDS=10 LAG_SECONDS=5 ACCIDENT_SEEDS=10

# The simulations and the fuzzer have their own clocks, so they can use the processor time in which the other tests wait.
# `test-docs` cannot have a low priority: it runs each page in a new Linux session, and `nice` has no effect between sessions.
test-all: test ## also runs the tests that need servers, Go, Java or a browser, and installs those
	@$(FAULT_SIZES) $(STAGES) 'build-programs test-programs' test-random tools --then \
		'test-servers test-console crash-test cluster-test scale-test sampling-test short-soak test-docs' \
		'low: test-sdks test-deploy test-compat-kafka test-applications' \
		'idle: sim fuzz' 'idle: sim-journal accident-test' --note 'The fault tests ran with $(FAULT_SIZES).'

build-tests: native $(CONSOLE)
	cargo build --locked --workspace --tests

# The chaos, simulation and benchmark programs, and their own tests. Cargo builds them only if a command names them.
PROGRAM_TESTS := --bin sim --bin sim-journal --bin takt-bench --bin takt-chaos --bin takt-week --test simulation

build-programs:
	$(BUILD) --bin takt --bin takt-chaos --bin sim --bin sim-journal --bin takt-accidents --bin takt-fuzz
	cargo test --locked --workspace --no-run --quiet $(PROGRAM_TESTS)

test-rust: test-tools ## runs the Rust tests that need no other server; TESTS=NAME selects some
	$(NEXTEST) --tests $(TESTS)

# The tests that `make test` leaves out have the attribute #[ignore]. These need no server, or a binary of Tempo.
LONG_RANDOM := test(/^(differential|access_filter)::/)
NEED_TEMPO := test(/^(tempo|generator::beside_tempo)::/)

test-servers: tools ## runs the Rust tests that need Kafka or another server; TESTS=NAME selects some
	tests/services/run $(TOOLS) $(NEXTEST) --tests --test-threads 3 --run-ignored only --filterset 'not ($(LONG_RANDOM) | $(NEED_TEMPO))' $(TESTS)

test-random: $(TEST_PYTHON) ## runs the cases of the long random tests that `make test` leaves out
	$(NEXTEST) --tests --run-ignored only --filterset '$(LONG_RANDOM)'

test-programs: $(TEST_PYTHON)
	$(NEXTEST) $(PROGRAM_TESTS)

test-runner: $(TEST_PYTHON)
	$(UNITTEST) tests/runner

test-compat: test-compat-files test-compat-kafka ## opens what each release stored and checks that its interface still exists, with the server that the tests have built

test-compat-files: $(TEST_PYTHON)
	$(UNITTEST) tests/compat

test-compat-kafka: $(TEST_PYTHON) $(KAFKA)
	$(UNITTEST) tests/compat kafka_records.py

test-sdks: $(PYTHON) $(NODE) ## tests each SDK with the shared scenario, and the Terraform provider with OpenTofu, against the built server
	$(call in_sdks,$(SDKS),test)

test-deploy: $(PYTHON) $(VERSITYGW) debian-packages deploy-tools ## tests the chart, compose files, alerts, image and packages against the built server
	$(UNITTEST) deploy/tests

test-applications: application-tools ## compares the service report of the built server with the counts of real Python, Node and Java services; RECORD=DIR saves their spans
	$(BUILT) $(TOOLS)/applications/python/bin/python -m unittest discover --durations 10 tests/applications

test-console-units: $(MODULES)
	cd web-admin && npx vitest run

test-console: $(CHROMIUM) $(NODE) ## tests the console in a browser against the built server
	cd web-admin && TAKT=$(CARGO_TARGET_DIR)/debug/takt CHROMIUM=$(CHROMIUM) npx playwright test --project console --project budgets --grep-invert @quiet

docs: native $(PYTHON) $(CONSOLE) ## builds the documentation site, with the reference pages that the binary generates
	$(BUILD) --bin takt
	$(TOOLS)/python/bin/python docs/site/build.py $(CARGO_TARGET_DIR)/debug/takt $(TOOLS) $(CARGO_TARGET_DIR)/site

test-docs: $(PYTHON) $(COLLECTOR) $(if $(SLOW),$(VERSITYGW) $(HAPROXY) $(KAFKA) /usr/bin/faketime) ## tests the links and commands of the site against the built server; SLOW=1 includes clusters, a wrong clock and a full disk
	$(UNITTEST) docs/tests

/usr/bin/faketime:
	$(INSTALL) faketime

budgets: $(CHROMIUM) $(CONSOLE) ## measures the size and speed of the console's pages; use an idle machine
	cargo build --locked --release --workspace --bin takt
	cd web-admin && TAKT=$(CARGO_TARGET_DIR)/release/takt CHROMIUM=$(CHROMIUM) npx playwright test --project budgets --workers 1

verify: lint rustdoc $(PYTHON) $(BENCH_PYTHON) $(APPLICATIONS_PYTHON) $(NODE) $(SHELLCHECK) ## runs all checks that need no server; changes no file
	$(BUILD) --quiet --bin codegen
	$(CARGO_TARGET_DIR)/debug/codegen --check
	cargo test --workspace --locked --test layers
	cargo test --workspace --locked --bin takt config::tests::every_field_has_a_reason_and_the_reference_page_is_current
	PATH="$$PATH:$(TOOLS)/python/bin" cargo-machete --with-metadata
	cd api/proto && $(BUF) lint
	$(MAKE) verify-contract
	$(TOOLS)/python/bin/python sdk-clients/reasons.py
	$(call in_sdks,$(filter-out rust,$(SDKS)),verify)
	cd tests/compat && $(TOOLS)/python/bin/ruff format --check --quiet --no-cache . ../chaos/guards
	cd tests/compat && $(TOOLS)/python/bin/ruff check --quiet --no-cache . ../chaos/guards
	cd tests/compat && $(TOOLS)/sdk-python/bin/python -m mypy --cache-dir $(TOOLS)/sdk-python/mypy-compat . ../chaos/guards
	cd tests/bench-growth && $(TOOLS)/python/bin/ruff format --check --quiet --no-cache && $(TOOLS)/python/bin/ruff check --quiet --no-cache
	cd tests/bench-growth && $(TOOLS)/sdk-python/bin/python -m mypy --cache-dir $(TOOLS)/bench-python/mypy --python-executable $(TOOLS)/bench-python/bin/python .
	cd tests/applications && $(TOOLS)/python/bin/ruff format --check --quiet --no-cache && $(TOOLS)/python/bin/ruff check --quiet --no-cache
	cd tests/applications && $(TOOLS)/sdk-python/bin/python -m mypy --cache-dir $(TOOLS)/applications/python/mypy --python-executable $(TOOLS)/applications/python/bin/python .
	cd tests/applications && ../../web-admin/node_modules/.bin/biome check --error-on-warnings
	cd tests/runner && $(TOOLS)/python/bin/ruff format --check --quiet --no-cache && $(TOOLS)/python/bin/ruff check --quiet --no-cache
	cd tests/runner && $(TOOLS)/sdk-python/bin/python -m mypy --cache-dir $(TOOLS)/sdk-python/mypy-compat stages.py
	$(TOOLS)/python/bin/python tests/chaos/guards/run.py
	$(SHELLCHECK) --shell=bash docs/tests/accidents.sh tests/services/install
	cargo fetch --quiet --locked
	$(TOOLS)/python/bin/cargo-deny --offline --workspace check bans licenses sources

# RELEASE.conflicts lists the breaking changes that a later release has already shipped. Nothing may be added to it.
verify-contract: $(NODE) ## checks api/proto for breaking changes against every release
	cd api/proto && for release in released/*.binpb; do \
		known=$${release%.binpb}.conflicts; test -f $$known || known=/dev/null; \
		$(BUF) breaking --against $$release 2>&1 | sed -E 's/^[^ ]*:[0-9]+:[0-9]+://; s/ See https:.*//' | diff $$known - \
			|| { echo "api/proto is incompatible with $$release" >&2; exit 1; }; \
	done

fix: $(PYTHON) $(NODE) $(MODULES) ## formats the code and regenerates the files that verify checks
	$(TOOLS)/python/bin/python sdk-clients/reasons.py --write
	$(BUILD) --quiet --bin codegen
	$(CARGO_TARGET_DIR)/debug/codegen
	$(call in_sdks,go python typescript,generate)
	cd web-admin && npx biome check --write
	UPDATE_EXPECT=1 cargo test --workspace --locked --bin takt config::tests
	cargo fmt --all
	$(TOOLS)/python/bin/typos --write-changes

bench: ## measures the tables of docs/performance.md and compares them with the recorded ones; RECORD=1 records the results; PEER=http://host:3200 also queries a second server; PEER=FILE also compares with that Tempo binary, and PEER_ONLY=1 runs only that comparison; BINARY=FILE uses an existing Takt binary
	cargo build --locked --release --workspace $(if $(BINARY),,--bin takt) --bin takt-bench
	$(CARGO_TARGET_DIR)/release/takt-bench --takt $(or $(BINARY),$(CARGO_TARGET_DIR)/release/takt) $(if $(PEER),--peer $(PEER)) $(if $(PEER_ONLY),--peer-only) $(if $(RECORD),--record) $(BENCH_ARGS)
	$(if $(PEER_ONLY),,cargo run --locked --release --package takt-gateway --example cost)
	$(if $(PEER_ONLY),,cargo run --locked --release --package takt-meter --example metering)

bench-scale: ## compares one process with three on the same cores; BEFORE=BINARY also runs another binary
	cargo build --locked --release --workspace --bin takt --bin takt-bench
	$(CARGO_TARGET_DIR)/release/takt-bench --scale --takt $(CARGO_TARGET_DIR)/release/takt $(if $(BEFORE),--before $(BEFORE)) $(BENCH_ARGS)

bench-roles: $(KAFKA) ## measures separate roles over Kafka: CPU per role, time until a span is found, and backlog throughput
	cargo build --locked --release --workspace --bin takt --bin takt-bench
	$(CARGO_TARGET_DIR)/release/takt-bench --roles $(dir $(KAFKA)) --takt $(CARGO_TARGET_DIR)/release/takt $(BENCH_ARGS)

bench-control: ## measures the control plane with long histories, large logs and a cluster that syncs to disk
	cargo build --locked --release --workspace --bin takt-bench-control
	$(CARGO_TARGET_DIR)/release/takt-bench-control $(BENCH_ARGS)

bench-growth: $(BENCH_PYTHON) ## measures what first queries read from 100 million traces, scans against DuckDB, and everyday queries against ClickHouse; BEFORE=BINARY compares costs; BINARY=FILE uses an existing binary; BENCH_ARGS=--help lists the steps
	$(if $(BINARY),,cargo build --locked --release --workspace --bin takt)
	$(TOOLS)/bench-python/bin/python -m pip install --quiet --disable-pip-version-check --no-compile --requirement tests/bench-growth/requirements-clickhouse.txt
	$(TOOLS)/bench-python/bin/python tests/bench-growth --takt $(or $(BINARY),$(CARGO_TARGET_DIR)/release/takt) --dir $(CARGO_TARGET_DIR)/bench-growth $(if $(BEFORE),--before $(BEFORE)) $(BENCH_ARGS)

bench-sampling: $(if $(NEZHA),$(TAIL_SAMPLING)) ## measures sampling decisions and explanations; NEZHA=DIR also measures which faults of that data set are kept
	cargo build --locked --release --workspace --bin takt --example sampling
	$(CARGO_TARGET_DIR)/release/examples/sampling $(CARGO_TARGET_DIR)/release/takt $(if $(NEZHA),$(NEZHA) $(TAIL_SAMPLING))

.PHONY: bench-root-cause
bench-root-cause: ## measures how often "Why is it slower?" names the faulty service; NEZHA=DIR is a checkout of that data set, and DAYS selects its days
	$(if $(NEZHA),,$(error set NEZHA to a checkout of https://github.com/IntelligentDDS/Nezha))
	cargo run --locked --release --package takt-trace-view --example root_cause -- $(NEZHA) $(or $(DAYS),2022-08-22 2023-01-29)

compare-imports: $(TAIL_SAMPLING) ## compares the policies imported from a Collector's CONFIG=FILE with the Collector's own processor on TRACES=FILE
	cargo build --locked --workspace --example imports
	$(CARGO_TARGET_DIR)/debug/examples/imports $< $(or $(CONFIG),data-plane/sampling/sampling/examples/imports/collector.yaml) $(or $(TRACES),tests/golden/shop-3k/shop-3k.otlp.zst)

bench-generator: ## measures the metrics generator per span and per series
	cargo run --locked --release --package takt-generator --example generator

bench-blocks: ## measures lookups among 100,000 blocks of 1,000 tenants, with a store latency of 20 ms
	$(BUILD_QUICK) --bin takt-bench-blocks
	$(QUICK)-bench-blocks $(BENCH_ARGS)

demo: SHOWN = $(if $(TOKEN),--header 'authorization: Bearer $(TOKEN)') $(if $(TENANT),--tenant '$(TENANT)')
demo: quick ## sends sample traces with an incident to the server of `make run`, and prints its cause; LIVE=1 keeps sending; set OTLP= and API= for other addresses, TOKEN= and TENANT= for authentication
	$(QUICK) demo $(if $(LIVE),--live) $(if $(OTLP),--endpoint $(OTLP)) $(SHOWN)
	$(QUICK) query incidents $(if $(API),--endpoint $(API)) $(SHOWN)

cluster: ## runs three control plane voters on localhost, with their data in ./takt-cluster
	cargo build --locked --release --workspace --bin takt
	deploy/cluster/run $(CARGO_TARGET_DIR)/release/takt

scale: quick $(VERSITYGW) $(HAPROXY) ## runs three processes, an S3 server and a load balancer on localhost, with their data in ./takt-scale
	deploy/scale/run $(QUICK) $(VERSITYGW)

roles: quick $(KAFKA) ## runs each role as a separate process on localhost, with Kafka and two zones, and the data in ./takt-roles
	deploy/roles/run $(QUICK) $(dir $(KAFKA))

chaos:
	$(BUILD) --bin takt --bin takt-chaos

scale-test: chaos ## scales from 3 to 6 to 2 processes under load, with KILLS kills, pauses, network partitions, and a bucket outage of AWAY_SECONDS
	$(CARGO_TARGET_DIR)/debug/takt-chaos scale --takt $(CARGO_TARGET_DIR)/debug/takt --kills $(KILLS) --away-seconds $(AWAY_SECONDS) $(if $(SEED),--seed $(SEED))

crash-test: chaos ## kills the server at random moments and checks that no span is lost; gives up after CRASH_SECONDS
	$(CARGO_TARGET_DIR)/debug/takt-chaos server --takt $(CARGO_TARGET_DIR)/debug/takt --seconds $(CRASH_SECONDS) $(if $(SEED),--seed $(SEED))

cluster-test: chaos $(KAFKA) ## injects faults into the control plane for CLUSTER_SECONDS, then kills Kafka roles KILLS times; SEED=n repeats a run
	$(CARGO_TARGET_DIR)/debug/takt-chaos cluster --takt $(CARGO_TARGET_DIR)/debug/takt --dir $(CARGO_TARGET_DIR)/cluster-test --seconds $(CLUSTER_SECONDS) $(if $(SEED),--seed $(SEED))
	$(CARGO_TARGET_DIR)/debug/takt-chaos kafka --takt $(CARGO_TARGET_DIR)/debug/takt --jars $(dir $(KAFKA)) --kills $(KILLS) $(if $(SEED),--seed $(SEED))

sampling-test: chaos $(KAFKA) ## 2 to 5 to 2 samplers over Kafka, with KILLS kills, a pause and a lag of LAG_SECONDS; BUCKET=1 as a cluster without Kafka
	$(CARGO_TARGET_DIR)/debug/takt-chaos sampling --takt $(CARGO_TARGET_DIR)/debug/takt --kills $(KILLS) $(if $(SEED),--seed $(SEED)) $(if $(BUCKET),,--jars $(dir $(KAFKA)) --lag-seconds $(LAG_SECONDS))

# The senders need more open files than the usual soft limit. The program lowers it again for the servers.
soak: SOAK_BUILD = $(CARGO_TARGET_DIR)/$(if $(BINARY),debug,release)
soak: native $(CONSOLE) $(SEAWEEDFS) ## runs a cluster on SeaweedFS for an hour, with TLS, sampling and kills; SOAK_SECONDS, SENDERS, TENANTS and SPANS_PER_SECOND change its size; BINARY=FILE uses an existing binary
	$(if $(BINARY),$(BUILD),cargo build --locked --release --workspace --bin takt) --bin takt-chaos
	ulimit -Sn $$(ulimit -Hn) && $(SOAK_BUILD)/takt-chaos soak --takt $(or $(BINARY),$(SOAK_BUILD)/takt) --programs $(dir $(SEAWEEDFS))bin \
		$(SOAK_SECONDS:%=--seconds %) $(SENDERS:%=--senders %) $(TENANTS:%=--tenants %) $(SPANS_PER_SECOND:%=--spans-per-second %)

short-soak: chaos ## runs the soak test for a minute, with fewer senders and debug builds
	$(MAKE) soak BINARY=$(CARGO_TARGET_DIR)/debug/takt SOAK_SECONDS=60 TENANTS=20 SENDERS=300 SPANS_PER_SECOND=200

tempo-test: tools $(CONSOLE) ## compares Kafka records, blocks and span metrics with the Tempo binary TEMPO=FILE
	@test -x "$(TEMPO)" || { echo 'make tempo-test needs TEMPO=FILE, the binary of Tempo 3' >&2; exit 1; }
	TAKT_TEST_TEMPO=$(abspath $(TEMPO)) $(NEXTEST) --test end_to_end --run-ignored only --no-capture --filterset '$(NEED_TEMPO)'

upgrade-test: chaos $(PYTHON) $(VERSITYGW) $(KAFKA) $(HAPROXY) ## upgrades and rolls back the Helm chart's deployments under load, and starts the compose files; BEFORE=BINARY is the previous release
	$(UNITTEST) deploy/tests '*_in_full.py'

kubernetes-test: export KUBE_APISERVER ?= kube-apiserver
kubernetes-test: export ETCD ?= etcd
kubernetes-test: $(PYTHON) ## installs, upgrades and rolls back the Helm chart on a Kubernetes API server on localhost; KUBE_APISERVER=FILE and ETCD=FILE name the programs if they are not on PATH
	@command -v "$$KUBE_APISERVER" && command -v "$$ETCD" || { echo 'make kubernetes-test needs kube-apiserver and etcd on PATH, or KUBE_APISERVER=FILE and ETCD=FILE' >&2; exit 1; }
	$(UNITTEST) deploy/tests api_server.py

outage-test: chaos ## runs and restarts a data plane without its control plane for OUTAGE_SECONDS
	$(CARGO_TARGET_DIR)/debug/takt-chaos outage --takt $(CARGO_TARGET_DIR)/debug/takt --seconds $(OUTAGE_SECONDS)

store-test: ## sends 50,000 spans a second during an object store outage of OUTAGE_SECONDS
	$(BUILD_QUICK) --bin takt --bin takt-chaos
	$(QUICK)-chaos store --takt $(QUICK) --seconds $(OUTAGE_SECONDS)

week-test: ## simulates a week of compaction and retention with outages and killed workers; WEEK_ARGS="--seed 2"
	cargo run --locked --release --package takt-week -- $(WEEK_ARGS)

fuzz: ## fuzzes each parser of untrusted input for FUZZ_SECONDS
	$(BUILD) --bin takt-fuzz
	$(CARGO_TARGET_DIR)/debug/takt-fuzz --seconds $(FUZZ_SECONDS) $(if $(SEED),--seed $(SEED))

worst-request: $(KAFKA) ## measures the cost per byte of known expensive requests, then searches for worse ones for FUZZ_SECONDS
	$(BUILD_QUICK) --bin takt --bin takt-fuzz
	$(QUICK)-fuzz --seconds $(FUZZ_SECONDS) --kafka $(dir $(KAFKA)) --worst-request $(QUICK)

model-test: test-tools ## compares every read route with a model for SEEDS seeds from FIRST
	$(if $(wildcard /dev/shm),TMPDIR=/dev/shm) TAKT_MODEL_SEEDS=$(SEEDS) TAKT_MODEL_FIRST=$(or $(FIRST),0) $(NEXTEST) --test api --run-ignored only --no-capture differential::model

differential: ## compares the engine with the reference evaluator on CASES random queries, starting at SEED
	cargo build --locked --release --workspace --example differential
	$(CARGO_TARGET_DIR)/release/examples/differential $(CASES) $(SEED)

sim: ## simulates the control plane under faults for SEEDS seeds from FIRST; SEED=n repeats one, and TRACE=FILE logs its events
	$(BUILD) --bin sim
	$(CARGO_TARGET_DIR)/debug/sim $(if $(SEED),--seed $(SEED) $(if $(TRACE),--trace $(TRACE)) $(if $(FLAW),--flaw $(FLAW)),--seeds $(SEEDS) $(if $(FIRST),--first $(FIRST)) $(if $(SIM_SECONDS),--within $(SIM_SECONDS)))

sim-journal: ## simulates clusters over a bucket and over Kafka under faults for SEEDS seeds from FIRST; FLAW=NAME disables one rule
	$(BUILD) --bin sim-journal
	$(CARGO_TARGET_DIR)/debug/sim-journal --seeds $(SEEDS) $(if $(FIRST),--first $(FIRST)) $(if $(FLAW),--flaw $(FLAW))

accident-test: ## runs SEEDS random sequences of operator accidents, starting at seed FIRST
	$(BUILD) --bin takt-accidents
	$(CARGO_TARGET_DIR)/debug/takt-accidents --seeds $(or $(ACCIDENT_SEEDS),$(SEEDS)) $(if $(FIRST),--first $(FIRST))

guard-test: native tools ## disables each guard against accidents in a copy of the checkout, and checks that a test fails; GUARDS=REGEX selects some
	$(INSTALL) rsync
	tests/services/run $(TOOLS) $(TOOLS)/python/bin/python tests/chaos/guards/run.py --dir $(CARGO_TARGET_DIR)/guards --only '$(GUARDS)'

explore: ## runs every random test with today's date as the seed, and the pages that start clusters; DAY=n repeats a day
	@echo "seed $(DAY); again: make explore DAY=$(DAY)"
	PROPTEST_RNG_SEED=$(DAY) $(MAKE) test test-servers test-random test-programs
	$(MAKE) crash-test cluster-test scale-test sampling-test fuzz differential SEED=$(DAY)
	$(MAKE) sim sim-journal accident-test FIRST=$(DAY)
	$(MAKE) test-docs SLOW=1

# No path of this machine and no time but the last commit's gets into the binary. RUSTFLAGS would displace the flags of .cargo.
image release dist-binary: export SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct)
dist-binary: PATHS = $(CURDIR)=/takt $(or $(CARGO_HOME),$(HOME)/.cargo)=/cargo $(CARGO_TARGET_DIR)=/target
dist-binary: native console
	CFLAGS="$(PATHS:%=-ffile-prefix-map=%)" CXXFLAGS="$(PATHS:%=-ffile-prefix-map=%)" \
		cargo build --locked --profile dist --bin takt --config 'build.rustflags = [$(PATHS:%="--remap-path-prefix=%",)]'

image: deploy-tools $(if $(BINARY),,dist-binary) ## builds the container image as dist/takt.image.tar; BINARY=FILE uses an existing binary
	mkdir -p dist
	deploy/release/image $(or $(BINARY),$(CARGO_TARGET_DIR)/dist/takt) dist/takt.image.tar

release: export ZSTD_CLEVEL ?= 19
release: export DPKG_DEB_COMPRESSOR_LEVEL ?= $(ZSTD_CLEVEL)
release: release-key deploy-tools $(PYTHON) $(if $(BINARY),,dist-binary) ## tarball, Debian package, image, chart, SBOM, SDKs and provider in dist/release, signed with the SSH key KEY=FILE
	rm -rf dist/release
	TOOLS=$(TOOLS) PATH="$$PATH:$(TOOLS)/python/bin" deploy/release/package $(or $(BINARY),$(CARGO_TARGET_DIR)/dist/takt) dist/release $(KEY)

# Before the compiler takes its time.
release-key:
	@test -f "$(KEY)" || { echo 'make release needs KEY=FILE to sign with: ssh-keygen -t ed25519 -f FILE makes one' >&2; exit 1; }

release-contract: $(NODE) $(PYTHON) $(KAFKA) ## records the API, the interface and the stored formats of the release RELEASE=NAME, whose binary is BINARY=FILE
	@test -n "$(RELEASE)" -a -x "$(BINARY)" || { echo 'make release-contract needs RELEASE=NAME and BINARY=FILE' >&2; exit 1; }
	@test ! -e api/proto/released/$(RELEASE).binpb || { echo 'release $(RELEASE) is already recorded, and a record is never replaced' >&2; exit 1; }
	cd api/proto && $(BUF) build --exclude-source-info -o released/$(RELEASE).binpb
	TOOLS=$(TOOLS) $(TOOLS)/python/bin/python tests/compat/record.py $(RELEASE) $(BINARY) . || { rm api/proto/released/$(RELEASE).binpb; exit 1; }

$(MODULES): web-admin/package.json web-admin/package-lock.json
	npm ci --prefix web-admin --no-audit --no-fund --loglevel=error
	touch $@

web-admin/dist/console/index.html.gz: $(MODULES) web-admin/vite.config.ts web-admin/index.html $(shell find web-admin/src -type f) $(SDK_MESSAGES)
	cd web-admin && npm run --silent build -- --logLevel warn

$(CHROMIUM) $(HAPROXY) $(SHELLCHECK):
	$(INSTALL) $(@F)

# librdkafka is built with the rest, against the system's OpenSSL. The second line is for `make test`, which must not need root.
native:
	@{ command -v cmake && pkg-config --exists openssl; } >/dev/null || $(INSTALL) cmake g++ pkg-config libssl-dev
	@{ env kill -l && curl -V && xz -V && python3 -c 'import ensurepip'; } >/dev/null 2>&1 || $(INSTALL) curl procps python3-venv xz-utils

$(KAFKA):
	command -v mvn >/dev/null || $(INSTALL) maven default-jre-headless
	rm -rf $(@D)
	mvn --quiet --batch-mode --file tests/services/pom.xml dependency:copy-dependencies -DoutputDirectory=$(@D)
	touch $@

test-tools: $(TEST_PYTHON) $(NODE)

tools: test-tools $(PYTHON) debian-packages $(CHROMIUM) $(KAFKA) $(VERSITYGW) $(SEAWEEDFS) $(COLLECTOR) application-tools ## installs everything that the tests need

# Java needs its compiler to run a source file. PostgreSQL is Debian's, because the user that runs it in place of root may not be able to read TOOLS.
application-tools: $(PYTHON) $(APPLICATIONS_PYTHON) $(APPLICATIONS_NODE) $(APPLICATIONS_JAVA)
	java --list-modules | grep --quiet jdk.compiler || $(INSTALL) default-jdk-headless
	$(INSTALL) postgresql

debian-packages: deploy-tools
	$(INSTALL) iproute2 memcached nftables prometheus

deploy-tools:
	$(INSTALL) binutils buildah ca-certificates curl dpkg-dev jq openssh-client podman runc systemd zip zstd

# Debian's Python may be too old for the packages. The date also fixes the versions of their dependencies.
AS_OF := 2026-12-01
CONDA_INSTALL := $(TOOLS)/installer/bin/python tests/services/python.py $(AS_OF) $(TOOLS)/python tests/services/conda.txt
PIP_INSTALL := $(TOOLS)/installer/bin/uv pip install --quiet --python $(TOOLS)/python --exclude-newer $(AS_OF) --requirement

$(TEST_PYTHON): | native
	rm -rf $(TOOLS)/python
	python3 -m venv --clear $(TOOLS)/installer
	$(TOOLS)/installer/bin/pip install --quiet --disable-pip-version-check py-rattler==0.28.0 uv==0.13.15
	$(CONDA_INSTALL)
	$(PIP_INSTALL) tests/services/requirements.txt
	touch $@

$(PYTHON): $(TEST_PYTHON)
	$(CONDA_INSTALL) tests/services/conda-all.txt
	$(PIP_INSTALL) tests/services/requirements-all.txt
	touch $@

$(SEAWEEDFS): | $(TEST_PYTHON)
	rm -rf $(@D)
	$(TOOLS)/installer/bin/python tests/services/python.py $(AS_OF) $(@D) tests/services/conda-soak.txt
	touch $@

# A separate environment, because the test tools need older versions of NumPy and DuckDB.
$(BENCH_PYTHON): | $(PYTHON)
	$(TOOLS)/python/bin/python -m venv --clear $(@D)
	$(@D)/bin/python -m pip install --quiet --disable-pip-version-check --no-compile --requirement tests/bench-growth/requirements.txt
	touch $@

# A separate environment, because opentelemetry-instrument loads every instrumentation that is installed.
$(APPLICATIONS_PYTHON): | $(TEST_PYTHON)
	$(TOOLS)/python/bin/python -m venv --clear --without-pip $(@D)
	$(TOOLS)/installer/bin/uv pip install --quiet --compile-bytecode --python $(@D) --exclude-newer $(AS_OF) --requirement tests/applications/requirements.txt
	touch $@

$(APPLICATIONS_NODE):
	rm -rf $(@D)
	mkdir -p $(@D)
	cp tests/applications/package*.json $(@D)/
	npm ci --prefix $(@D) --ignore-scripts --no-audit --no-fund --loglevel=error
	touch $@

$(APPLICATIONS_JAVA):
	command -v mvn >/dev/null || $(INSTALL) maven default-jre-headless
	rm -rf $(@D)
	mvn --quiet --batch-mode --file tests/applications/pom.xml dependency:copy-dependencies -DoutputDirectory=$(@D) -Dmdep.stripVersion
	touch $@

$(NODE):
	mkdir -p $(TOOLS)
	cp tests/services/package*.json $(TOOLS)/
	npm ci --prefix $(TOOLS) --no-audit --no-fund --loglevel=error
	touch $@

# The Go modules of the SDKs use the same caches (sdk-clients/go/go.mk).
GO := GOPATH=$(TOOLS)/go GOCACHE=$(TOOLS)/go/cache GOFLAGS='-modcacherw -trimpath -buildvcs=false' GOTOOLCHAIN=local \
	CGO_ENABLED=0 GOGC=400 $(TOOLS)/python/bin/go
# These two servers handle little traffic, and compile much faster without optimization. No package registry has builds of them.
UNOPTIMIZED := -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w'

# A gateway that speaks S3 over a directory.
$(VERSITYGW): | $(PYTHON)
	GOBIN=$(@D) $(GO) install $(UNOPTIMIZED) github.com/versity/versitygw/cmd/versitygw@v1.8.0
	touch $@

$(COLLECTOR): | $(PYTHON)
	rm -rf $(@D)
	$(GO) build -C tests/services/collector $(UNOPTIMIZED) -o $(abspath $(@D))/collector
	touch $@

$(TAIL_SAMPLING): $(wildcard data-plane/sampling/sampling/examples/sampling/collector/*) | $(PYTHON)
	$(GO) build -C $(<D) -o $(abspath $@)
