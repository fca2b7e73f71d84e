# The provider. TOOLS is where the root Makefile installs; TAKT is the server's binary.
include ../go/go.mk

.PHONY: verify test dist

verify: lint
	TF_CLI_CONFIG_FILE=/dev/null $(TOOLS)/python/bin/tofu fmt -check -diff -recursive

test:
	TAKT=$(abspath $(TAKT)) $(GO) test -count=1 ./test

dist: ## the program, in OUT
	$(GO) build -ldflags=-s -o $(or $(OUT),$(error name a directory as OUT))/terraform-provider-takt
