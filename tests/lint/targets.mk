# The stages of `make verify`. None of them changes a file or needs a server.

RUFF := RUFF_NO_CACHE=true $(TOOLS)/python/bin/ruff
MYPY := $(TOOLS)/sdk-python/bin/python -m mypy

# $(call check_python,DIRECTORY,PATHS,ENVIRONMENT) checks formatting, lints and types. PATHS are
# relative to DIRECTORY, which has the settings. ENVIRONMENT has the packages that they import.
check_python = cd $1 && $(RUFF) format --check --quiet $2 && $(RUFF) check --quiet $2 \
	&& $(MYPY) --cache-dir $(TOOLS)/mypy/$1 --python-executable $(TOOLS)/$3/bin/python $2

.PHONY: lint clippy rustdoc spelling verify-workspace verify-dependencies verify-scripts

lint: clippy verify-console spelling ## Check the Rust code, the console and the spelling

clippy: native $(CONSOLE) ## Check the formatting and lints of the Rust code
	cargo fmt --all --check
	cargo clippy --workspace --all-targets --locked --keep-going -- -D warnings

# The variables that `cargo clippy -- -D warnings` sets. With them, `cargo doc` reuses clippy's
# results instead of checking every crate of the workspace again.
AS_CLIPPY := RUSTC_WORKSPACE_WRAPPER=$$(rustc --print sysroot)/bin/clippy-driver \
	CLIPPY_ARGS=-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__

# The example selects the features of the tests, like the test in BUILD.
rustdoc: native $(CONSOLE) ## Check the Rust doc comments
	$(AS_CLIPPY) RUSTDOCFLAGS="-D warnings -A rustdoc::private_intra_doc_links" \
		cargo doc --workspace --lib --bins --example tenants --no-deps --document-private-items --locked

spelling: $(PYTHON)
	$(TOOLS)/python/bin/typos

verify-workspace: native $(CONSOLE) ## Check the crates' layers, the generated Rust code and the configuration reference
	$(BUILD) --quiet --bin codegen
	$(DEBUG_DIR)/codegen --check
	cargo test --workspace --locked --test layers
	cargo test --workspace --locked --bin takt config::tests::every_field_has_a_reason_and_the_reference_page_is_current

verify-dependencies: $(PYTHON) ## Check for unused or banned crates, and for their licences
	PATH="$$PATH:$(TOOLS)/python/bin" cargo-machete --with-metadata
	cargo fetch --quiet --locked
	$(TOOLS)/python/bin/cargo-deny --offline --workspace check bans licenses sources

verify-scripts: verify-tools $(MODULES) ## Check the Python, JavaScript and shell code of the test tools
	$(call check_python,tests/compat,. ../chaos/guards,sdk-python)
	$(call check_python,tests/bench/growth,.,bench-python)
	$(call check_python,tests/bench/availability,.,bench-python)
	$(call check_python,tests/bench/incidents,.,bench-python)
	$(call check_python,tests/applications,.,applications/python)
	$(call check_python,web-admin/tests/assistant,.,assistant)
	$(call check_python,tests/runner,.,sdk-python)
	$(call check_python,tests/services,ports.py run,sdk-python)
	cd tests/applications && ../../web-admin/node_modules/.bin/biome check --error-on-warnings
	$(SHELLCHECK) --shell=bash .ci/run docs/tests/accidents.sh tests/kit/kafka-broker tests/services/install
	$(TOOLS)/python/bin/python tests/chaos/guards/run.py
