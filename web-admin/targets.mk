# Builds and tests the console.

MODULES := web-admin/node_modules/.package-lock.json
API_TYPES := web-admin/openapi/types.gen.ts
CONSOLE_INDEX := web-admin/dist/console/index.html.gz
# The console is part of the binary. Without npm the build leaves it out, and `/console/` says so.
CONSOLE := $(if $(shell command -v npm),$(CONSOLE_INDEX))
SDK_MESSAGES := $(wildcard $(addprefix sdk-clients/typescript/src/gen/takt/,*/v1/*.ts */*/v1/*.ts))

# $(call playwright,BINARY) runs browser tests against that server.
playwright = cd web-admin && TAKT=$1 CHROMIUM=$(CHROMIUM) npx playwright test
BROWSER_TESTS := $(call playwright,$(DEBUG_DIR)/takt) --project console --project budgets

.PHONY: console verify-console test-console-units test-console test-console-small budgets

console: $(CONSOLE_INDEX) ## Build only the console, for a binary that you build with cargo

verify-console: $(MODULES) $(API_TYPES) ## Check the console's formatting, lints and types
	cd web-admin && npx tsc --noEmit && npx biome check

test-console-units: $(MODULES) ## Run the console's unit tests
	cd web-admin && npx vitest run

test-console: build-tests $(MODULES) $(CHROMIUM) $(NODE) $(COLLECTOR) $(ASSISTANT) ## Test the console in a browser (TESTS=FILE)
	$(BROWSER_TESTS) --grep-invert @quiet $(TESTS)

test-console-small: build-tests $(MODULES) $(CHROMIUM) $(NODE) ## Run the browser tests of CI, which leaves out those tagged @large
	$(BROWSER_TESTS) --grep-invert '@quiet|@large' $(TESTS)

budgets: native $(CHROMIUM) $(CONSOLE) ## Measure the size and speed of the console's pages; use an idle machine
	$(BUILD_RELEASE) --bin takt
	$(call playwright,$(RELEASE_DIR)/takt) --project budgets --workers 1

$(MODULES): web-admin/package.json web-admin/package-lock.json
	npm ci --prefix web-admin --no-audit --no-fund --loglevel=error
	touch $@

# Only the type check reads this file. The build and the tests ignore imports of types.
$(API_TYPES): $(MODULES) api/openapi.json web-admin/openapi/generate.ts
	node web-admin/openapi/generate.ts

$(CONSOLE_INDEX): $(MODULES) web-admin/vite.config.ts web-admin/index.html $(shell find web-admin/src -type f) $(SDK_MESSAGES)
	cd web-admin && npm run --silent build -- --logLevel warn
