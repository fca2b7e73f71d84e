# The Go SDK. TOOLS is where the root Makefile installs; TAKT is the server's binary.
include go.mk

BUF := $(TOOLS)/node_modules/@bufbuild/buf-linux-$(shell uname -m | sed s/x86_64/x64/)/bin/buf
# Reasons are constants of the package itself, so their enum is not kept.
generate_in = $(BUF) generate --output $1 && rm -r $1/gen/takt/reasons

.PHONY: generate verify test
generate:
	rm -rf gen
	$(call generate_in,.)

verify: lint
	$(SCRATCH) $(call generate_in,$$scratch) && diff -r gen $$scratch/gen && diff contract.gen.go $$scratch/contract.gen.go

# The first program is installed as a stranger would: by the README's commands, in an empty directory.
test:
	$(SCRATCH) $(GO) test -c -o $$scratch/tests . && $$scratch/tests -test.timeout=10m && \
	$(GO) build -o $$scratch/driver ./internal/driver && \
	mkdir $$scratch/first && cp examples/tenants/main.go $$scratch/first && \
	sed -n '2s/.*`\(go mod init .*\)go run .`$$/\1go build/p' README.md | (cd $$scratch/first && CHECKOUT=$(abspath ../..) sh -e) && \
	$(TOOLS)/python/bin/python ../scenario/run.py --takt $(TAKT) --example $$scratch/first/first --tour "$$scratch/tests -tour" -- $$scratch/driver
