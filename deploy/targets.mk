# Example deployments on localhost, tests of the deployment files, and releases.

.PHONY: cluster scale roles test-deploy upgrade-test kubernetes-test dist-binary image release release-key

cluster: native ## Run three control plane voters, with their data in ./takt-cluster
	$(BUILD_RELEASE) --bin takt
	deploy/cluster/run $(RELEASE_DIR)/takt

scale: quick $(VERSITYGW) $(HAPROXY) ## Run three processes, an S3 server and a load balancer, with their data in ./takt-scale
	deploy/scale/run $(QUICK) $(VERSITYGW)

roles: quick $(KAFKA) ## Run each role as a process, with Kafka and two zones, and their data in ./takt-roles
	deploy/roles/run $(QUICK) $(dir $(KAFKA))

test-deploy: $(PYTHON) $(VERSITYGW) debian-packages ## Test the chart, Compose files, alerts, image and packages against the built server
	$(UNITTEST) deploy/tests

upgrade-test: chaos $(PYTHON) $(VERSITYGW) $(KAFKA) $(HAPROXY) ## Upgrade and roll back the chart's deployments under load, and start the Compose files (BEFORE=BINARY)
	$(UNITTEST) deploy/tests '*_in_full.py'

KUBE_APISERVER ?= kube-apiserver
ETCD ?= etcd
kubernetes-test: $(PYTHON) ## Install, upgrade and roll back the chart on a local API server (KUBE_APISERVER=FILE, ETCD=FILE)
	@command -v "$(KUBE_APISERVER)" && command -v "$(ETCD)" \
		|| { echo 'make kubernetes-test needs kube-apiserver and etcd on PATH, or KUBE_APISERVER=FILE and ETCD=FILE' >&2; exit 1; }
	KUBE_APISERVER="$(KUBE_APISERVER)" ETCD="$(ETCD)" $(UNITTEST) deploy/tests api_server.py

# The binary contains no path of this machine, and no time except that of the last commit. The
# recipe does not set RUSTFLAGS, which would replace the flags in .cargo/config.toml.
SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct)
BUILD_PATHS = $(CURDIR)=/takt $(or $(CARGO_HOME),$(HOME)/.cargo)=/cargo $(CARGO_TARGET_DIR)=/target
dist-binary: native console deploy-tools
	SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) \
		CFLAGS="$(BUILD_PATHS:%=-ffile-prefix-map=%)" CXXFLAGS="$(BUILD_PATHS:%=-ffile-prefix-map=%)" \
		cargo build --locked --profile dist --bin takt --config 'build.rustflags = [$(BUILD_PATHS:%="--remap-path-prefix=%",)]'

image: deploy-tools $(if $(BINARY),,dist-binary) ## Build the container image as dist/takt.image.tar (BINARY=FILE)
	mkdir -p dist
	deploy/release/image $(or $(BINARY),$(CARGO_TARGET_DIR)/dist/takt) dist/takt.image.tar

release: release-key deploy-tools $(PYTHON) $(if $(BINARY),,dist-binary) ## Build and sign all packages, the image, the chart and the SDKs in dist/release (KEY=SSH_KEY_FILE, BINARY=FILE)
	rm -rf dist/release
	TOOLS=$(TOOLS) PATH="$$PATH:$(TOOLS)/python/bin" deploy/release/package $(or $(BINARY),$(CARGO_TARGET_DIR)/dist/takt) dist/release $(KEY)

# Checks the key before the long build starts.
release-key:
	@test -f "$(KEY)" || { echo 'make release needs KEY=FILE to sign with: ssh-keygen -t ed25519 -f FILE makes one' >&2; exit 1; }
