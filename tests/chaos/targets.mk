# Fault tests of the real server, and simulations. SEED=n repeats a run.

SEEDS ?= 50
KILLS ?= 100
CRASH_KILLS ?= 30
CRASH_PAUSES ?= 5
CRASH_SECONDS ?= 600
CLUSTER_SECONDS ?= 60
OUTAGE_SECONDS ?= 600
AWAY_SECONDS ?= 300
LAG_SECONDS ?= 600

# With the defaults above, the tests take hours. `test-all` and `test-smoke` use these sizes.
FAULT_SIZES := CLUSTER_SECONDS=10 KILLS=4 AWAY_SECONDS=10 LAG_SECONDS=5 ACCIDENT_SEEDS=10
SMOKE_SIZES := SEEDS=2 CRASH_KILLS=4 CRASH_PAUSES=1

# $(call chaos,TEST) runs a fault test against the debug build.
chaos = $(DEBUG_DIR)/takt-chaos $1 --takt $(DEBUG_DIR)/takt

.PHONY: chaos build-chaos crash-test cluster-test scale-test sampling-test outage-test store-test \
	soak short-soak sim sim-journal accident-test week-test guard-test

chaos: native $(CONSOLE)
	$(BUILD) --bin takt --bin takt-chaos

build-chaos: native $(CONSOLE)
	$(BUILD) --bin takt --bin takt-chaos --bin sim --bin sim-journal --bin takt-accidents

crash-test: chaos ## Kill and pause a server, fill its disk, and check for lost spans (CRASH_KILLS, CRASH_PAUSES, CRASH_SECONDS)
	$(call chaos,server) --kills $(CRASH_KILLS) --stops $(CRASH_PAUSES) --seconds $(CRASH_SECONDS) $(SEED:%=--seed %)

cluster-test: chaos $(KAFKA) iproute2 nftables ## Inject faults into the control plane, then kill the Kafka roles (CLUSTER_SECONDS, KILLS)
	$(call chaos,cluster) --dir $(CARGO_TARGET_DIR)/cluster-test --seconds $(CLUSTER_SECONDS) $(SEED:%=--seed %)
	$(call chaos,kafka) --jars $(dir $(KAFKA)) --kills $(KILLS) $(SEED:%=--seed %)

scale-test: chaos ## Scale from 3 to 6 to 2 processes while they, the network and the bucket fail (KILLS, AWAY_SECONDS)
	$(call chaos,scale) --kills $(KILLS) --away-seconds $(AWAY_SECONDS) $(SEED:%=--seed %)

sampling-test: chaos $(KAFKA) ## Check that samplers keep the same traces if they crash, pause or lag (KILLS, LAG_SECONDS, BUCKET=1)
	$(call chaos,sampling) --kills $(KILLS) $(SEED:%=--seed %) \
		$(if $(BUCKET),,--jars $(dir $(KAFKA)) --lag-seconds $(LAG_SECONDS))

outage-test: chaos ## Run and restart a data plane without its control plane (OUTAGE_SECONDS)
	$(call chaos,outage) --seconds $(OUTAGE_SECONDS)

store-test: native ## Send 50,000 spans a second while the object store is unavailable (OUTAGE_SECONDS)
	$(BUILD_QUICK) --bin takt --bin takt-chaos
	$(QUICK)-chaos store --takt $(QUICK) --seconds $(OUTAGE_SECONDS)

# The senders need more open files than the usual soft limit. The program lowers it again for the
# servers.
SOAK_DIR = $(if $(BINARY),$(DEBUG_DIR),$(RELEASE_DIR))
soak: native $(CONSOLE) $(SEAWEEDFS) ## Run a cluster for an hour with TLS, sampling and kills (SOAK_SECONDS, SENDERS, TENANTS, SPANS_PER_SECOND, BINARY=FILE)
	$(if $(BINARY),$(BUILD),$(BUILD_RELEASE) --bin takt) --bin takt-chaos
	ulimit -Sn $$(ulimit -Hn) && $(SOAK_DIR)/takt-chaos soak \
		--takt $(or $(BINARY),$(SOAK_DIR)/takt) --programs $(dir $(SEAWEEDFS))bin \
		$(SOAK_SECONDS:%=--seconds %) $(SENDERS:%=--senders %) $(TENANTS:%=--tenants %) \
		$(SPANS_PER_SECOND:%=--spans-per-second %)

short-soak: chaos ## Run the soak test for a minute, with fewer senders and the debug build
	$(MAKE) soak BINARY=$(DEBUG_DIR)/takt SOAK_SECONDS=60 TENANTS=20 SENDERS=300 SPANS_PER_SECOND=200

ONE_SEED = --seed $(SEED) $(TRACE:%=--trace %) $(FLAW:%=--flaw %)
MANY_SEEDS = --seeds $(SEEDS) $(FIRST:%=--first %) $(SIM_SECONDS:%=--within %)
sim: native ## Simulate faults in the control plane (SEEDS, FIRST; or SEED with TRACE=FILE, FLAW=NAME)
	$(BUILD) --bin sim
	$(DEBUG_DIR)/sim $(if $(SEED),$(ONE_SEED),$(MANY_SEEDS))

sim-journal: native ## Simulate faults in clusters with journals in a bucket and in Kafka (SEEDS, FIRST, FLAW=NAME)
	$(BUILD) --bin sim-journal
	$(DEBUG_DIR)/sim-journal --seeds $(SEEDS) $(FIRST:%=--first %) $(FLAW:%=--flaw %)

accident-test: native ## Simulate random sequences of operator accidents (SEEDS, FIRST)
	$(BUILD) --bin takt-accidents
	$(DEBUG_DIR)/takt-accidents --seeds $(or $(ACCIDENT_SEEDS),$(SEEDS)) $(FIRST:%=--first %)

week-test: native ## Simulate a week of compaction and retention with outages and killed workers (WEEK_ARGS)
	cargo run --locked --release --package takt-week -- $(WEEK_ARGS)

guard-test: native tools ## Plant each flaw of guards.toml in a copy of the checkout, and check that a test fails (GUARDS=REGEX)
	$(INSTALL) rsync
	$(WITH_SERVERS) $(TOOLS)/python/bin/python tests/chaos/guards/run.py --dir $(CARGO_TARGET_DIR)/guards --only '$(GUARDS)'
