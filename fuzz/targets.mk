# Fuzz tests of the code that reads untrusted input.

FUZZ_SECONDS ?= 60

.PHONY: fuzz worst-request

fuzz: native ## Fuzz each parser of untrusted input (FUZZ_SECONDS, SEED)
	$(BUILD) --bin takt-fuzz
	$(DEBUG_DIR)/takt-fuzz --seconds $(FUZZ_SECONDS) $(SEED:%=--seed %)

worst-request: native $(KAFKA) ## Search for small requests that use much memory or CPU time (FUZZ_SECONDS)
	$(BUILD_QUICK) --bin takt --bin takt-fuzz
	$(QUICK)-fuzz --seconds $(FUZZ_SECONDS) --kafka $(dir $(KAFKA)) --worst-request $(QUICK)
