# TOOLS is where the root Makefile keeps its tools; TAKT is the server's binary.

TOOLS ?= $(HOME)/.cache/takt/tools
BIN := $(TOOLS)/python/bin
HERE := $(TOOLS)/sdk-python
READY := $(HERE)/.installed-$(firstword $(shell cksum requirements.txt))
PYTHON := $(HERE)/bin/python
export RUFF_NO_CACHE := true

.PHONY: tools generate verify test dist

generate:
	$(BIN)/python generate.py src

verify: $(READY) ## the README's examples are one module, which begins with the first program
	rm -rf build/generated
	$(BIN)/python generate.py build/generated
	diff -r -x __pycache__ -x '__init__.py' -x '_[a-z]*.py' build/generated src
	for file in admin/_services.py admin/v1/__init__.py; do diff build/generated/takt/$$file src/takt/$$file || exit; done
	awk '/^```$$/ && on { exit } on; /^```python/ { on = 1 }' README.md | diff examples/tenants.py -
	awk '/^```$$/ { on = 0 } on; /^```python/ { on = 1 }' README.md > build/readme.py
	grep --quiet --line-regexp --fixed-strings "$$(grep ^version ../../Cargo.toml | head -1)" pyproject.toml
	$(BIN)/ruff format --check --quiet
	$(BIN)/ruff check --quiet
	$(PYTHON) -m mypy --cache-dir $(HERE)/mypy src tests generate.py build/readme.py

WITH_WHEEL := PYTHONPATH=$(CURDIR)/build/installed
test: $(READY) ## all of it against the wheel, installed in an empty directory
	rm -rf build/installed
	$(PYTHON) -m pip install --quiet --disable-pip-version-check --root-user-action ignore --no-index --no-deps --no-build-isolation --target build/installed .
	$(WITH_WHEEL) $(BIN)/python -m unittest discover --start-directory tests
	$(WITH_WHEEL) $(BIN)/python ../scenario/run.py --takt $(TAKT) --example '$(BIN)/python examples/tenants.py' --tour '$(BIN)/python -u tests/tour.py' -- $(BIN)/python tests/driver.py

dist: $(READY) ## wheel and sdist, in OUT
	$(PYTHON) -m hatchling build --directory $(or $(OUT),build)

# The root Makefile also uses this environment's mypy.
tools: $(READY)

$(READY):
	$(BIN)/python -m venv --clear --system-site-packages $(HERE)
	$(PYTHON) -m pip install --quiet --disable-pip-version-check --requirement requirements.txt
	touch $@
