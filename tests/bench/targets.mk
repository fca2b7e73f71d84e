# The benchmarks. Run them on an idle machine. BINARY=FILE measures an existing binary,
# BEFORE=BINARY compares with another one, and BENCH_ARGS passes options to the program.
# docs/developers/benchmarks.md has the methods.

BENCH_BINARY := $(or $(BINARY),$(RELEASE_DIR)/takt)
INSTALL_CLICKHOUSE := $(TOOLS)/bench-python/bin/python -m pip install --quiet --no-compile \
	--disable-pip-version-check --requirement tests/bench/growth/requirements-clickhouse.txt

.PHONY: bench bench-scale bench-roles bench-control bench-blocks bench-maintenance bench-growth bench-company bench-quantiles bench-volume bench-rules \
	bench-availability bench-isolation bench-sampling bench-generator bench-incidents bench-incident-cost bench-root-cause bench-rules-worst-case compare-imports

bench: native ## Measure ingestion, queries and storage against the baseline (RECORD=1, PEER=URL or a Tempo binary, PEER_ONLY=1, BINARY)
	$(BUILD_RELEASE) $(if $(BINARY),,--bin takt) --bin takt-bench
	$(RELEASE_DIR)/takt-bench --takt $(BENCH_BINARY) $(PEER:%=--peer %) \
		$(if $(PEER_ONLY),--peer-only) $(if $(RECORD),--record) $(BENCH_ARGS)
	$(if $(PEER_ONLY),,cargo run --locked --release --package takt-gateway --example cost)
	$(if $(PEER_ONLY),,cargo run --locked --release --package takt-meter --example metering)

bench-scale: native ## Compare one process with three on the same cores (BEFORE)
	$(BUILD_RELEASE) --bin takt --bin takt-bench
	$(RELEASE_DIR)/takt-bench --scale --takt $(RELEASE_DIR)/takt $(BEFORE:%=--before %) $(BENCH_ARGS)

bench-roles: native $(KAFKA) ## Measure separate roles with Kafka: CPU time, delay until a span is found, and backlogs
	$(BUILD_RELEASE) --bin takt --bin takt-bench
	$(RELEASE_DIR)/takt-bench --roles $(dir $(KAFKA)) --takt $(RELEASE_DIR)/takt $(BENCH_ARGS)

AVAILABILITY_EVENTS = events --modes $(MODE) --cases $(CASES) $(BEFORE:%=--before %)
bench-availability: $(BENCH_PYTHON) $(if $(filter kafka,$(or $(MODE),kafka)),$(KAFKA)) ## Measure what clients see while a cluster restarts, fails or upgrades (MODE=bucket|sampling|kafka, CASES, BINARY, BEFORE, BENCH_ARGS=--help)
	$(if $(BINARY),,$(BUILD_RELEASE) --bin takt)
	PYTHONPATH=tests/bench/growth $(TOOLS)/bench-python/bin/python tests/bench/availability --takt $(BENCH_BINARY) \
		--dir $(CARGO_TARGET_DIR)/bench-availability --kafka-jars $(dir $(KAFKA)) $(or $(BENCH_ARGS),$(AVAILABILITY_EVENTS))

bench-control: native ## Measure the control plane with long histories, large logs and three voters
	$(BUILD_RELEASE) --bin takt-bench-control
	$(RELEASE_DIR)/takt-bench-control $(BENCH_ARGS)

bench-blocks: native ## Measure lookups among 100,000 blocks of 1,000 tenants, with a store latency of 20 ms
	$(BUILD_QUICK) --bin takt-bench-blocks
	$(QUICK)-bench-blocks $(BENCH_ARGS)

bench-maintenance: test-tools ## Measure the ceilings of compaction, indexing and planning, in simulated time
	$(NEXTEST) --lib --run-ignored only --no-capture --filterset 'package(takt-compact) & test(scale::)'

bench-growth: $(BENCH_PYTHON) ## Measure queries on 100 million traces, and compare with DuckDB and ClickHouse (BENCH_ARGS=--help, BINARY, BEFORE)
	$(if $(BINARY),,$(BUILD_RELEASE) --bin takt)
	$(INSTALL_CLICKHOUSE)
	$(TOOLS)/bench-python/bin/python tests/bench/growth --takt $(BENCH_BINARY) \
		--dir $(CARGO_TARGET_DIR)/bench-growth $(BEFORE:%=--before %) $(BENCH_ARGS)

bench-company: $(BENCH_PYTHON) ## Compare queries on the traffic of 300 services with ClickHouse (BENCH_ARGS=--help, BINARY)
	$(if $(BINARY),,$(BUILD_RELEASE) --bin takt)
	$(INSTALL_CLICKHOUSE)
	$(TOOLS)/bench-python/bin/python tests/bench/growth/company.py --takt $(BENCH_BINARY) \
		--dir $(CARGO_TARGET_DIR)/bench-company $(BENCH_ARGS)

bench-quantiles: $(BENCH_PYTHON) ## Check quantiles on the company's traffic against exact ones, and measure their CPU time (BEFORE, BINARY)
	$(if $(BINARY),,$(BUILD_RELEASE) --bin takt)
	$(TOOLS)/bench-python/bin/python tests/bench/growth/quantiles.py --takt $(BENCH_BINARY) \
		--dir $(CARGO_TARGET_DIR)/bench-company $(BEFORE:%=--before %) $(BENCH_ARGS)

bench-volume: $(BENCH_PYTHON) ## Check the causes of growth and the predicted savings on the company's traffic (BENCH_ARGS=--help, BINARY)
	$(if $(BINARY),,$(BUILD_RELEASE) --bin takt)
	$(TOOLS)/bench-python/bin/python tests/bench/growth/volume.py --takt $(BENCH_BINARY) $(BENCH_ARGS)

bench-rules: $(BENCH_PYTHON) ## Measure the CPU time that attribute rules add to ingestion (BEFORE, BINARY)
	$(if $(BINARY),,$(BUILD_RELEASE) --bin takt)
	$(TOOLS)/bench-python/bin/python tests/bench/growth/rules_cost.py --takt $(BENCH_BINARY) \
		$(BEFORE:%=--before %) $(BENCH_ARGS)

bench-isolation: $(BENCH_PYTHON) ## Measure how long one tenant's costliest reads delay another's writes and /ready (BINARY)
	$(if $(BINARY),,$(BUILD_RELEASE) --bin takt)
	$(TOOLS)/bench-python/bin/python tests/bench/growth/isolation.py --takt $(BENCH_BINARY) $(BENCH_ARGS)

bench-rules-worst-case: $(BENCH_PYTHON) ## Measure the worst values for attribute rules, and their effect on other tenants (BINARY)
	$(if $(BINARY),,$(BUILD_RELEASE) --bin takt)
	$(TOOLS)/bench-python/bin/python tests/bench/growth/rules_worst_case.py --takt $(BENCH_BINARY) $(BENCH_ARGS)

bench-sampling: native $(if $(NEZHA),$(TAIL_SAMPLING)) ## Measure sampling decisions, and which faults of the Nezha data set are kept (NEZHA=DIR)
	$(BUILD_RELEASE) --bin takt --example sampling
	$(RELEASE_DIR)/examples/sampling $(RELEASE_DIR)/takt $(if $(NEZHA),$(NEZHA) $(TAIL_SAMPLING))

bench-generator: native ## Measure the metrics generator per span and per series
	cargo run --locked --release --package takt-generator --example generator

bench-incidents: $(BENCH_PYTHON) ## Measure how often incidents name the right cause, and count false incidents (BENCH_ARGS=--help, BINARY)
	$(if $(BINARY),,$(BUILD_RELEASE) --bin takt)
	PYTHONPATH=tests/bench/growth $(TOOLS)/bench-python/bin/python tests/bench/incidents --takt $(BENCH_BINARY) $(BENCH_ARGS)

bench-incident-cost: $(BENCH_PYTHON) ## Measure background detection on the company's traffic, in real time (BENCH_ARGS=--help, BINARY)
	$(if $(BINARY),,$(BUILD_RELEASE) --bin takt)
	$(TOOLS)/bench-python/bin/python tests/bench/growth/incident_cost.py --takt $(BENCH_BINARY) $(BENCH_ARGS)

bench-root-cause: native ## Measure how often "Why is it slower?" names the faulty service (NEZHA=DIR, DAYS)
	$(if $(NEZHA),,$(error set NEZHA to a checkout of https://github.com/IntelligentDDS/Nezha))
	cargo run --locked --release --package takt-trace-view --example root_cause -- \
		$(NEZHA) $(or $(DAYS),2022-08-22 2023-01-29)

compare-imports: $(TAIL_SAMPLING) ## Compare imported sampling policies with the Collector's processor (CONFIG=FILE, TRACES=FILE)
	cargo build --locked --workspace --example imports
	$(DEBUG_DIR)/examples/imports $< \
		$(or $(CONFIG),data-plane/sampling/sampling/examples/imports/collector.yaml) \
		$(or $(TRACES),tests/golden/shop-3k/shop-3k.otlp.zst)
