# The workspace's `make verify`, `make fix` and `make test` cover this crate like any other, except for the scenario.
# `--workspace` keeps the features of dependencies as they were built; `--package` would build them again.

export CARGO_TARGET_DIR ?= $(HOME)/.cache/takt/target
BUILT := $(CARGO_TARGET_DIR)/debug

.PHONY: test

test:
	cargo build --quiet --locked --workspace --example tenants --example tour --example scenario-driver
	$(TOOLS)/python/bin/python ../scenario/run.py --takt $(TAKT) --example $(BUILT)/examples/tenants --tour $(BUILT)/examples/tour -- $(BUILT)/examples/scenario-driver
