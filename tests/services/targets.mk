# Installs the tools and servers that builds and tests need, under $(TOOLS).

# Tools outlast a checkout. The name of each marker file therefore has a checksum of the files that
# specify the tool, and their modification times do not matter.
installed = .installed-$(firstword $(shell cd tests/services && cat $1 | cksum))

# One environment has Python and most programs. `make test` installs only the part that it needs.
TEST_PYTHON := $(TOOLS)/python/$(call installed,python.py conda.txt requirements.txt overrides.txt)
PYTHON := $(TOOLS)/python/$(call installed,conda-all.txt requirements-all.txt)
BENCH_PYTHON := $(TOOLS)/bench-python/$(call installed,python.py ../bench/growth/requirements.txt)
NODE := $(TOOLS)/node_modules/$(call installed,package.json package-lock.json)
BUF := $(TOOLS)/node_modules/@bufbuild/buf-linux-$(shell uname -m | sed s/x86_64/x64/)/bin/buf

KAFKA := $(TOOLS)/kafka/$(call installed,pom.xml)
COLLECTOR := $(TOOLS)/collector/$(call installed,collector/*)
SEAWEEDFS := $(TOOLS)/seaweedfs/$(call installed,python.py conda-soak.txt)
TAIL_SAMPLING := $(TOOLS)/bin/tail-sampling
VERSITYGW := $(TOOLS)/bin/versitygw

APPLICATIONS_PYTHON := $(TOOLS)/applications/python/$(call installed,python.py conda.txt ../applications/requirements.txt)
APPLICATIONS_NODE := $(TOOLS)/applications/node/$(call installed,../applications/package*.json)
APPLICATIONS_JAVA := $(TOOLS)/applications/java/$(call installed,../applications/pom.xml)
ASSISTANT := $(TOOLS)/assistant/$(call installed,python.py conda.txt ../../web-admin/tests/assistant/requirements.txt)

CHROMIUM ?= /usr/bin/chromium
HAPROXY ?= /usr/sbin/haproxy
SHELLCHECK ?= /usr/bin/shellcheck
FAKETIME := /usr/bin/faketime

# Installs Debian packages.
INSTALL := tests/services/install
# Each of these packages is also a target that installs it.
DEBIAN_TEST_TOOLS := iproute2 memcached nftables prometheus prometheus-alertmanager

.PHONY: tools native test-tools verify-tools ci-tools application-tools debian-packages deploy-tools \
	$(DEBIAN_TEST_TOOLS)

tools: ci-tools debian-packages $(VERSITYGW) $(SEAWEEDFS) $(COLLECTOR) $(ASSISTANT) application-tools ## Install everything that the tests need

# The build compiles librdkafka against the system's OpenSSL. The second line is for `make test`,
# which must not need root.
native:
	@{ command -v cmake && command -v c++ && pkg-config --exists openssl; } >/dev/null 2>&1 || $(INSTALL) cmake g++ pkg-config libssl-dev
	@{ env kill -l && curl -V && openssl version && xz -V && python3 -c 'import ensurepip'; } >/dev/null 2>&1 \
		|| $(INSTALL) ca-certificates curl openssl procps python3-venv xz-utils

test-tools: $(TEST_PYTHON) $(NODE)

verify-tools: test-tools $(PYTHON) $(BENCH_PYTHON) $(APPLICATIONS_PYTHON) $(ASSISTANT) $(SHELLCHECK)
	$(call in_sdks,python,tools)

ci-tools: verify-tools $(CHROMIUM) $(KAFKA) memcached

# Java needs its compiler to run a source file. PostgreSQL comes from Debian, because the user that
# runs it in place of root may be unable to read TOOLS.
application-tools: $(PYTHON) $(APPLICATIONS_PYTHON) $(APPLICATIONS_NODE) $(APPLICATIONS_JAVA)
	java --list-modules | grep --quiet jdk.compiler || $(INSTALL) default-jdk-headless
	$(INSTALL) postgresql

debian-packages: deploy-tools $(DEBIAN_TEST_TOOLS)
	$(INSTALL) curl podman runc systemd

deploy-tools:
	$(INSTALL) binutils buildah ca-certificates dpkg-dev git jq openssh-client zip zstd

$(DEBIAN_TEST_TOOLS):
	$(INSTALL) $@

$(CHROMIUM) $(HAPROXY) $(SHELLCHECK) $(FAKETIME):
	$(INSTALL) $(@F)

# Python comes from conda-forge, because Debian's may be too old for the packages. The date pins the
# versions of indirect dependencies.
AS_OF := 2027-01-08
CONDA_CREATE := $(TOOLS)/installer/bin/python tests/services/python.py $(AS_OF)
CONDA_INSTALL := $(CONDA_CREATE) $(TOOLS)/python tests/services/conda.txt
PIP_INSTALL := $(TOOLS)/installer/bin/uv pip install --quiet --exclude-newer $(AS_OF)

$(TEST_PYTHON): | native
	rm -rf $(TOOLS)/python
	python3 -m venv --clear $(TOOLS)/installer
	$(TOOLS)/installer/bin/pip install --quiet --disable-pip-version-check py-rattler==0.30.2 uv==0.14.1
	$(CONDA_INSTALL)
	$(PIP_INSTALL) --python $(@D) --requirement tests/services/requirements.txt --override tests/services/overrides.txt
	touch $@

$(PYTHON): $(TEST_PYTHON)
	$(CONDA_INSTALL) tests/services/conda-all.txt
	$(PIP_INSTALL) --python $(@D) --requirement tests/services/requirements-all.txt --override tests/services/overrides.txt
	touch $@

$(SEAWEEDFS): | $(TEST_PYTHON)
	rm -rf $(@D)
	$(CONDA_CREATE) $(@D) tests/services/conda-soak.txt
	touch $@

# A separate environment, so that a benchmark can install ClickHouse without changing the test tools.
$(BENCH_PYTHON): | $(PYTHON)
	$(TOOLS)/python/bin/python -m venv --clear $(@D)
	$(@D)/bin/python -m pip install --quiet --disable-pip-version-check --no-compile --requirement tests/bench/growth/requirements.txt
	touch $@

# A separate environment, because opentelemetry-instrument loads every installed instrumentation.
$(APPLICATIONS_PYTHON): | $(TEST_PYTHON)
	$(TOOLS)/python/bin/python -m venv --clear --without-pip $(@D)
	$(PIP_INSTALL) --compile-bytecode --python $(@D) --requirement tests/applications/requirements.txt
	touch $@

$(ASSISTANT): | $(TEST_PYTHON)
	$(TOOLS)/python/bin/python -m venv --clear --without-pip $(@D)
	$(PIP_INSTALL) --compile-bytecode --python $(@D) --requirement web-admin/tests/assistant/requirements.txt
	touch $@

$(NODE):
	mkdir -p $(TOOLS)
	cp tests/services/package*.json $(TOOLS)/
	npm ci --prefix $(TOOLS) --no-audit --no-fund --loglevel=error
	touch $@

$(APPLICATIONS_NODE):
	rm -rf $(@D)
	mkdir -p $(@D)
	cp tests/applications/package*.json $(@D)/
	npm ci --prefix $(@D) --ignore-scripts --no-audit --no-fund --loglevel=error
	touch $@

$(KAFKA):
	command -v mvn >/dev/null || $(INSTALL) maven default-jre-headless
	rm -rf $(@D)
	mvn --quiet --batch-mode --file tests/services/pom.xml dependency:copy-dependencies -DoutputDirectory=$(@D)
	touch $@

$(APPLICATIONS_JAVA):
	command -v mvn >/dev/null || $(INSTALL) maven default-jre-headless
	rm -rf $(@D)
	mvn --quiet --batch-mode --file tests/applications/pom.xml dependency:copy-dependencies -DoutputDirectory=$(@D) -Dmdep.stripVersion
	touch $@

# The Go modules of the SDKs use the same caches (sdk-clients/go/go.mk).
GO := GOPATH=$(TOOLS)/go GOCACHE=$(TOOLS)/go/cache GOFLAGS='-modcacherw -trimpath -buildvcs=false' \
	GOTOOLCHAIN=local CGO_ENABLED=0 GOGC=400 $(TOOLS)/python/bin/go
# No package registry has builds of these two servers. They handle little traffic, and compile much
# faster without optimization.
UNOPTIMIZED := -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w'

# An S3 server that stores its objects in a directory.
$(VERSITYGW): | $(PYTHON)
	GOBIN=$(@D) $(GO) install $(UNOPTIMIZED) github.com/versity/versitygw/cmd/versitygw@v1.12.0
	touch $@

$(COLLECTOR): | $(PYTHON)
	rm -rf $(@D)
	$(GO) build -C tests/services/collector $(UNOPTIMIZED) -o $(abspath $(@D))/collector
	touch $@

$(TAIL_SAMPLING): $(wildcard data-plane/sampling/sampling/examples/sampling/collector/*) | $(PYTHON)
	$(GO) build -C $(<D) -o $(abspath $@)
