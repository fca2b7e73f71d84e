# The everyday commands. Each `targets.mk` below has the commands of its directory.
# `make help` lists the targets that have a `##` comment.
#
# Set a target's environment in its recipe. A target-specific variable also reaches the target's
# prerequisites, such as apt, and make 4.3 exports it to them even if it is `private`.

export CARGO_TARGET_DIR ?= $(HOME)/.cache/takt/target
export TOOLS ?= $(HOME)/.cache/takt/tools

# Naming a test makes cargo select the same features as for all tests, so every command shares the
# builds of the dependencies.
BUILD := cargo build --locked --workspace --test re2
BUILD_RELEASE := cargo build --locked --release --workspace
# The quick build keeps only its programs in a separate directory.
BUILD_QUICK := CARGO_BUILD_BUILD_DIR=$(CARGO_TARGET_DIR) $(BUILD) --config .cargo/quick.toml \
	--target-dir $(CARGO_TARGET_DIR)/run

DEBUG_DIR := $(CARGO_TARGET_DIR)/debug
RELEASE_DIR := $(CARGO_TARGET_DIR)/release
QUICK := $(CARGO_TARGET_DIR)/run/debug/takt

# See .config/nextest.toml for the unit.
export NEXTEST_TEST_THREADS ?= $(shell echo $$((4 * $$(nproc))))
NEXTEST := $(TOOLS)/python/bin/cargo-nextest nextest run --locked --workspace
# Without `exec`, a signal that make passes on would stop only the shell.
STAGES := exec python3 tests/runner/stages.py
# The environment in which a script tests the server that `build-tests` has built.
TEST_ENV := GRPC_VERBOSITY=ERROR TAKT=$(DEBUG_DIR)/takt TOOLS=$(TOOLS)
UNITTEST := $(TEST_ENV) $(TOOLS)/python/bin/python -m unittest discover --durations 10

# The first two files define the prerequisites of the others.
include tests/services/targets.mk
include web-admin/targets.mk
include tests/targets.mk
include tests/lint/targets.mk
include tests/compat/targets.mk
include tests/chaos/targets.mk
include tests/bench/targets.mk
include fuzz/targets.mk
include sdk-clients/targets.mk
include docs/targets.mk
include deploy/targets.mk

.DEFAULT_GOAL := run
.PHONY: run demo check test test-all verify fix help help-all quick

run: quick ## Start the server on localhost with its data in ./takt-data (CONFIG=FILE)
	$(QUICK) serve --config $(or $(CONFIG),deploy/try.yaml)

DEMO_CREDENTIALS = $(if $(TOKEN),--header 'authorization: Bearer $(TOKEN)') $(if $(TENANT),--tenant '$(TENANT)')
demo: quick ## Send example traces to that server and print their incident (LIVE=1, OTLP=URL, API=URL, TOKEN, TENANT)
	$(QUICK) demo $(if $(LIVE),--live) $(if $(OTLP),--endpoint $(OTLP)) $(DEMO_CREDENTIALS)
	$(QUICK) query incidents $(if $(API),--endpoint $(API)) $(DEMO_CREDENTIALS)

check: lint build-tests test-tools ## Run the linters and the quickest tests
	$(NEXTEST) --tests --filterset 'not (binary(end_to_end) | binary(api) | test(/^differential::/))'
	cd web-admin && npx vitest run

# `test-all` runs the property tests with all their cases.
QUICK_SIZES := PROPTEST_CASES=16

test: native ## Run the tests that need only Rust, Node and Python
	@$(QUICK_SIZES) $(STAGES) --setup build-tests test-tools \
		--serial test-rust \
		--parallel test-compat-files test-console-units test-runner \
		--note '`make test-all` adds the tests that need other servers or a browser, or that take long.'

test-all: ## Run every test suite, and install the servers and the browser that they need
	@$(MAKE) --no-print-directory test QUICK_SIZES=
	@$(FAULT_SIZES) $(STAGES) --setup build-programs tools \
		--serial test-programs test-random test-servers test-console sim sim-journal fuzz \
		--parallel test-deploy test-docs test-sdks scale-test cluster-test sampling-test crash-test \
			short-soak accident-test test-applications test-compat-kafka \
		--note 'The fault tests ran with $(FAULT_SIZES).'

verify: native ## Check formatting, lints, types, generated files, dependencies and API compatibility
	@$(STAGES) --setup verify-tools \
		--serial clippy rustdoc verify-workspace \
		--parallel verify-sdks verify-scripts verify-console verify-contract verify-dependencies spelling

fix: $(PYTHON) $(NODE) $(MODULES) ## Format the code and update the generated files
	$(TOOLS)/python/bin/python sdk-clients/reasons.py --write
	$(BUILD) --quiet --bin codegen
	$(DEBUG_DIR)/codegen
	$(call in_sdks,go python typescript,generate)
	cd web-admin && npx biome check --write
	UPDATE_EXPECT=1 cargo test --workspace --locked --bin takt config::tests
	UPDATE_EXPECT=1 cargo test --workspace --locked --lib tests::vocabulary
	UPDATE_EXPECT=1 cargo test --workspace --locked --tests -- generated_openapi_document generated_list_of_routes
	cargo fmt --all
	$(TOOLS)/python/bin/typos --write-changes

LIST_TARGETS := awk -F ':.*\#\# ' 'FNR == 1 { printf "\n%s\n", FILENAME } /^[a-z-]+:.*\#\# / { printf "  %-20s %s\n", $$1, $$2 }'

help: ## List the everyday targets
	@$(LIST_TARGETS) Makefile
	@printf '\nRun .ci/run before you submit a change. `make help-all` lists every target.\n'

help-all: ## Also list the targets of the test suites, benchmarks, deployments and releases
	@$(LIST_TARGETS) $(MAKEFILE_LIST)

quick: native $(CONSOLE)
	$(BUILD_QUICK) --bin takt
