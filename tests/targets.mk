# The Rust tests, and the short cases that CI takes from the long suites. See README.md.

# The tests that `make test` leaves out have the attribute #[ignore]. All of them run in
# `test-servers`, except these.
LONG_RANDOM := test(/^(differential|access_filter|serve::tests::model)::/)
NEED_TEMPO := test(/^(tempo|generator::beside_tempo)::/)

# The tests of the chaos, simulation and benchmark programs. Cargo builds them only if a command
# names them.
PROGRAM_TESTS := --bin sim --bin sim-journal --bin takt-bench --bin takt-chaos --bin takt-week --test simulation

WITH_SERVERS := tests/services/run $(TOOLS)
DAY ?= $(shell date +%Y%m%d)

.PHONY: build-tests build-programs test-rust test-servers test-random test-programs test-runner \
	test-applications test-smoke smoke-servers model-test differential tempo-test explore

build-tests: native $(CONSOLE)
	cargo build --locked --workspace --tests

build-programs: build-chaos
	$(BUILD) --bin takt-fuzz
	cargo test --locked --workspace --no-run --quiet $(PROGRAM_TESTS)

test-rust: test-tools $(CONSOLE) ## Run the Rust tests that need no other server (TESTS=NAME)
	$(NEXTEST) --tests $(TESTS)

test-servers: tools $(CONSOLE) ## Run the Rust tests that need Kafka or another server, or take long (TESTS=NAME)
	$(WITH_SERVERS) $(NEXTEST) --tests --run-ignored only \
		--filterset 'not ($(LONG_RANDOM) | $(NEED_TEMPO))' $(TESTS)

test-random: $(TEST_PYTHON) ## Run the cases of the random tests that `make test` leaves out
	$(NEXTEST) --tests --run-ignored only --filterset '$(LONG_RANDOM)'

test-programs: $(TEST_PYTHON) ## Test the chaos, simulation and benchmark programs themselves
	$(NEXTEST) $(PROGRAM_TESTS)

test-runner: $(TEST_PYTHON)
	$(UNITTEST) tests/runner

test-applications: application-tools ## Compare the service report with real Python, Node and Java services (RECORD=DIR)
	$(TEST_ENV) $(TOOLS)/applications/python/bin/python -m unittest discover --durations 10 tests/applications

test-smoke: ## Run one short case each of Kafka, S3, the caches, an SDK, a crash and the simulations
	@$(SMOKE_SIZES) $(STAGES) --setup build-chaos ci-tools \
		--serial smoke-servers sim sim-journal \
		--parallel crash-test smoke-sdk accident-test \
		--note 'The crash test and the simulations ran with $(SMOKE_SIZES).'

# Nextest rejects a name that matches no test, so a renamed test cannot drop out unnoticed.
SMOKE_TESTS := kafka::spans_are_sampled_stored_billed_and_queried_through_kafka conformance::s3 \
	shared::redis_may_hang_and_die shared::memcached_may_hang_and_die

smoke-servers: $(PYTHON) $(KAFKA) memcached
	SERVERS='kafka moto' $(WITH_SERVERS) sh -ec 'for name in $(SMOKE_TESTS); do \
		$(NEXTEST) --test end_to_end --test it --run-ignored only -- --exact $$name; done'

model-test: test-tools ## Compare queries, alerts and bills with models, on random traffic and settings (SEEDS, FIRST)
	$(if $(wildcard /dev/shm),TMPDIR=/dev/shm) TAKT_MODEL_SEEDS=$(SEEDS) TAKT_MODEL_FIRST=$(or $(FIRST),0) \
		$(NEXTEST) --test api --bin takt --run-ignored only --no-capture \
		differential::model serve::tests::model

differential: native ## Compare the query engine with a reference evaluator, on random queries (CASES, SEED)
	$(BUILD_RELEASE) --example differential
	$(RELEASE_DIR)/examples/differential $(or $(CASES),1000000) $(SEED)

tempo-test: tools $(CONSOLE) ## Compare Kafka records, blocks and span metrics with a Tempo 3 binary (TEMPO=FILE)
	@test -x "$(TEMPO)" || { echo 'make tempo-test needs TEMPO=FILE, the binary of Tempo 3' >&2; exit 1; }
	TAKT_TEST_TEMPO=$(abspath $(TEMPO)) $(WITH_SERVERS) \
		$(NEXTEST) --test end_to_end --run-ignored only --no-capture --filterset '$(NEED_TEMPO)'

explore: ## Run every random test with today's date as the seed, and the manual's cluster examples (DAY)
	@echo "The seed is $(DAY). To repeat this run: make explore DAY=$(DAY)"
	PROPTEST_RNG_SEED=$(DAY) $(MAKE) test test-servers test-random test-programs QUICK_SIZES=
	$(MAKE) crash-test cluster-test scale-test sampling-test fuzz differential SEED=$(DAY)
	$(MAKE) sim sim-journal accident-test FIRST=$(DAY)
	$(MAKE) test-docs SLOW=1
