# Every target works on a fresh Debian machine: `deps` installs the packages that are missing.
SHELL := /bin/bash
PRESET ?= release
JOBS ?= $(shell nproc)
BUILD := build/$(PRESET)

.PHONY: run programs build test test-extra test-all release-check release proof check dist diff scale drill lint bench soak mutants fuzz clean deps etcd format editor

run: programs
	scripts/run-local-cluster.sh --bin $(BUILD)/bin

programs: $(BUILD)/build.ninja
	cmake --build $(BUILD) -j $(JOBS) --target kvd kvctl kvutl

deps:
	@[[ -d $(BUILD) ]] || echo "The first build takes a while. README.md has the times."
	scripts/install-deps.sh $(filter quick asan-ubsan tsan,$(PRESET))

$(BUILD)/build.ninja: deps
	cmake --preset $(PRESET)

build: $(BUILD)/build.ninja
	cmake --build $(BUILD) -j $(JOBS)

# The releases of etcd that `make test-extra` needs (tests/conformance/lib/releases.py). Installs Go if it is missing.
etcd: deps
	scripts/build-etcd.sh 3.7.4 3.5.36

# Unit tests, the simulation, and real clusters with Debian's etcdctl. With CI=true a skip is a failure.
# The packages come first: they may bring newer headers, after which kvd would be compiled again.
test:
	scripts/install-deps.sh test-core
	$(MAKE) build
	scripts/run-tests.sh $(BUILD) -L core -LE long

# Every other short test. They need Go and a browser, and some need root.
test-extra:
	scripts/install-deps.sh test
	$(MAKE) build etcd
	RESULTS=results-extra scripts/run-tests.sh $(BUILD) -LE 'core|long'

# All short tests and the long ones. Some parts or steps: make test-all PARTS="cluster conformance_alerts"
test-all:
	scripts/install-deps.sh test-all
	$(MAKE) build etcd
	scripts/run-steps.py --build-dir $(BUILD) $(STEP_FLAGS) $(PARTS)

# The tests that compile kvd again: packages, other compilers and systems, older releases.
release-check:
	$(MAKE) test-all PARTS="compilers systems release"

# The programs name the commit at which CMake last ran, and published results repeat it.
.PHONY: name-commit
name-commit: $(BUILD)/build.ninja
	cmake $(BUILD) > /dev/null

# Each step that the release still needs. RELEASING.md has the procedure.
release: name-commit
	$(MAKE) test-all STEP_FLAGS=--missing

# The test suites of etcd and Kubernetes, and etcd's robustness checker, on kvd. Needs root. Writes docs/compatibility.md.
proof: name-commit
	cmake --build $(BUILD) -j $(JOBS) --target kvd
	scripts/install-deps.sh test
	/usr/bin/python3 tests/conformance/compatibility/proof.py all --bin-dir $(BUILD)/bin --work-dir $(BUILD)/tests/conformance

# For the loop while you work: unit tests, 100 seeds of the simulation, source rules, the format of changed files, and the
# quick linters on new files.
check: build
	scripts/lint-new.sh
	scripts/lint.sh --changed --no-tidy
	scripts/run-tests.sh $(BUILD) -L 'unit|sim|lint' -LE long

# The programs for release, which need no library of the machine, the wheel and the Debian packages: in build/dist. The
# programs for 64-bit ARM too, which needs root; ARM64=no leaves that out.
dist:
	scripts/dist.sh
	scripts/package-deb.sh
	scripts/dist-library.sh
ifneq ($(ARM64),no)
	scripts/dist.sh --arch=arm64
	ARCH=arm64 scripts/package-deb.sh
endif

# Runs random programs on kvd and on a real etcd, and compares every answer: make diff OPS=1000000 ETCD=3.6
diff: build
	scripts/install-deps.sh test
	DIFF_ETCD=$(or $(ETCD),3.7) DIFF_OPERATIONS=$(or $(OPS),50000) DIFF_SEED=$(or $(DIFF_SEED),$$SRANDOM) \
	  /usr/bin/python3 tests/conformance/compatibility/diff.py --bin-dir $(BUILD)/bin

# Measures 100,000 watchers, a client that stops reading, a list of 1 GB and a million leases: about 15 minutes
scale: build
	scripts/install-deps.sh test
	/usr/bin/python3 tests/conformance/load/scale.py --full --bin-dir $(BUILD)/bin

# Kills, pauses, separates and fills up members, and cuts their power: about 10 minutes. make drill DRILLS="kill network" SEED=7
drill: build
	scripts/install-deps.sh test
	/usr/bin/python3 tests/drill/drill.py --bin-dir $(BUILD)/bin --seed $(or $(SEED),$$SRANDOM) $(DRILLS)

lint: deps
	scripts/lint-new.sh
	scripts/lint.sh

# What clangd needs (.clangd): the compile commands and the generated headers.
editor:
	scripts/install-deps.sh editor
	scripts/tidy-new.py --configure-only

format:
	scripts/lint.sh --fix

# Compares with a real etcd: a selection of about an hour, everything (FULL=1), or some scenarios (SCENARIO=hot,list).
# DURATION=30 shortens the runs of Kubernetes' work to 30 s. ROUNDS sets the rounds. The results land in build/bench.
# BENCH_FLAGS has further flags of bench/cluster/run.py.
# Compares with the kvd of another commit: make bench SCENARIO=hot AGAINST=main PAIRS=10
bench: $(BUILD)/build.ninja
	cmake --build $(BUILD) -j $(JOBS) --target kvd kvctl kvutl kvbench echo_server
	scripts/install-deps.sh test
ifdef AGAINST
	/usr/bin/python3 bench/cluster/compare.py $(AGAINST) $(if $(SCENARIO),--scenario $(SCENARIO)) \
	  $(if $(PAIRS),--pairs $(PAIRS)) $(if $(DURATION),--seconds $(DURATION)) --bin-dir $(BUILD)/bin
else
	/usr/bin/python3 bench/cluster/run.py $(if $(FULL),--full) $(if $(SCENARIO),--scenarios $(SCENARIO)) \
	  $(if $(DURATION),--seconds $(DURATION)) $(if $(ROUNDS),--rounds $(ROUNDS)) $(BENCH_FLAGS)
endif

soak: build
	tests/sim/soak.sh $(BUILD)/bin $(SEEDS) $(FIRST)

mutants: deps
	tests/sim/mutants.sh

# TIME: seconds for each fuzzer
fuzz:
	tests/fuzz/run.sh

clean:
	rm -rf build
