# How the Go modules here are built. Their caches outlast a checkout, and -trimpath lets checkouts share them.
TOOLS ?= $(HOME)/.cache/takt/tools
export PATH := $(TOOLS)/python/bin:$(PATH)
export GOPATH := $(TOOLS)/go
export GOCACHE := $(TOOLS)/go/cache
export GOFLAGS := -modcacherw -trimpath -buildvcs=false -gcflags=all=-dwarf=false
# The compiler is faster with fewer garbage collections.
export GOGC := 400
export GOTOOLCHAIN := local
export CGO_ENABLED := 0
GO := $(TOOLS)/python/bin/go
SCRATCH := scratch=$$(mktemp -d) && trap 'rm -rf $$scratch' EXIT &&
.DEFAULT_GOAL := verify

.PHONY: lint
lint:
	$(GO) mod tidy -diff
	! $$($(GO) env GOROOT)/bin/gofmt -l . | grep .
	$(GO) vet ./...
