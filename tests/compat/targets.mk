# Checks today's build against the releases. See README.md.

.PHONY: test-compat test-compat-files test-compat-kafka verify-contract release-contract

test-compat: test-compat-files test-compat-kafka ## Open what each release stored with the built server, and check its interface

test-compat-files: $(TEST_PYTHON)
	$(UNITTEST) tests/compat

test-compat-kafka: $(TEST_PYTHON) $(KAFKA)
	$(UNITTEST) tests/compat kafka_records.py

# RELEASE.conflicts lists the breaking changes that a later release has already shipped. Never add
# to it.
verify-contract: $(NODE) $(TEST_PYTHON) ## Lint api/proto, and check it for breaking changes against every release
	cd api/proto && $(BUF) lint
	$(TOOLS)/python/bin/python tests/compat/contract.py $(BUF)

release-contract: $(NODE) $(PYTHON) $(KAFKA) ## Record the interface and the stored formats of a release (RELEASE=NAME, BINARY=FILE)
	@test -n "$(RELEASE)" -a -x "$(BINARY)" || { echo 'make release-contract needs RELEASE=NAME and BINARY=FILE' >&2; exit 1; }
	@test ! -e api/proto/released/$(RELEASE).binpb || { echo 'release $(RELEASE) is already recorded, and a record is never replaced' >&2; exit 1; }
	cd api/proto && $(BUF) build --exclude-source-info -o released/$(RELEASE).binpb
	TOOLS=$(TOOLS) $(TOOLS)/python/bin/python tests/compat/record.py $(RELEASE) $(BINARY) . \
		|| { rm api/proto/released/$(RELEASE).binpb; exit 1; }
