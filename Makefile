# `make help` lists the targets, and scripts/README.md says when to use which. Targets that build install what is missing first.
SHELL := /bin/bash
SWIFT ?= swift
# SwiftPM passes traits to the compiler in the order of a set. With random hashes, any change of the environment, such as a
# make inside of make, would give another order, and so rebuild every module of this package.
override SWIFT := SWIFT_DETERMINISTIC_HASHING=1 $(SWIFT)
PREFIX ?= /usr
DESTDIR ?=
# Debug builds compile each module as a whole, in one process: a first build then takes about 40 % less CPU time.
# Backtraces need only line numbers. The index that SwiftPM searches for tests need not have the system's modules.
QUICK := $(addprefix -Xswiftc ,-whole-module-optimization -num-threads 2 -disable-batch-mode \
	-no-emit-module-separately-wmo -gline-tables-only -index-ignore-system-modules)
# Builds in one folder share the modules of other packages if they have the same compiler flags. Other traits or other
# sources rebuild only the modules of this package.
DEBUG := --scratch-path $(CURDIR)/.build-test $(QUICK)
TEST := $(DEBUG) --traits default
# The proofs are built from a copy of the sources, with the switches that break one rule each.
TREE := .build-prove/tree
PROVE := -c release --traits default,TestBuild --package-path $(TREE) --scratch-path $(CURDIR)/.build-prove
CHECK := .build-prove/release/raft-check
# The programs that tests start, beside raftd and raftctl.
TEST_PROGRAMS := CounterDaemon CounterExample FragileDaemon HTTPService KeptDaemon NotesExample StockDaemon
# The traits that take long to build, separated by commas.
HEAVY_TRAITS := TLS,Etcd,SQLite
comma := ,
# `make prove` also runs the files of tests that have more cases then, or that need the switches.
LONG_TESTS := 'isProving|hasSwitches|RuleCheck'
SANITIZED_TESTS := RaftBackupsTests RaftClientTests RaftFilesTests RaftPlatformTests RaftStorageLMDBTests RaftTransportUnixTests \
	RaftctlTests RaftServiceTests
# Of RaftServiceTests, the sanitizers run only the suites of the server for clients, of cancelled tasks, and the stress test.
SERVER_TESTS := ^RaftServiceTests.(Client|ConnectionStreams|GreedyClient|CancellationRace|TaskCancellation|WritePathStress)
# The thread sanitizer also runs the suites of plugins that have threads of their own.
THREADED_PLUGIN_TESTS := ^RaftEtcdTests.Etcd(Disk|Socket|Thread)Tests|^RaftKeyValueTests.(StoreCheckpoint|CorruptFile)Tests
FRESH = $(if $(SEEDS),--count $(SEEDS)) $(if $(FROM),--from $(FROM))
# Programs to install hold the Swift runtime, so that they run where no toolchain is. They are built apart, for the flag
# would rebuild everything.
# They also hold SQLite, because an upgrade of the system must not change their results. SQLITE is the folder of another
# libsqlite3.a than the pinned one.
# With full RELRO, a memory error in C code cannot overwrite the addresses of library functions.
HELD := $(CURDIR)/.build/sqlite
STATIC := -c release --static-swift-stdlib $(addprefix -Xswiftc ,-Xfrontend -disable-autolink-library -Xfrontend sqlite3) \
	-Xlinker $(HELD)/sqlite.o -Xlinker --dynamic-list=$(HELD)/exported $(addprefix -Xlinker ,-z relro -z now)
# Installed programs have the heavy traits. A package of its own enables them where its manifest names swift-raft.
INSTALLED := --traits default,$(HEAVY_TRAITS)
# Checks from outside use these programs, unless BINARIES is the directory of others.
CHECKED := $(if $(BINARIES),,static)
DAEMON ?= raftd
PACKAGE ?= .
PROGRAMS = $(abspath $(PACKAGE))/.build/static
# From 253 on systemd knows a service that reloads by itself and says when it has.
UNIT_TYPE ?= $(shell v=$$(systemctl --version 2>/dev/null | awk 'NR == 1 { print $$2 + 0 }'); \
	if [ "$${v:-0}" -ge 253 ]; then echo notify-reload; else echo notify; fi)
MANUAL_DATE ?= $(shell git log -1 --format=%cs 2>/dev/null || date +%F)

ifeq ($(shell uname),Darwin)
ifneq ($(filter-out help run release deps,$(MAKECMDGOALS)),)
$(error make $(MAKECMDGOALS) needs Linux: use the dev container. On macOS, there are make run and make release)
endif
endif

.PHONY: help run trace test test-all prove switches templates simulations sanitize-thread sanitize-address build-thread \
	build-address fuzz fuzz-decoders generate sim seeds model soak large raft-check release-check test-system trace-cost budget \
	cross-check bench lint docs release static install deb deps

# Lists each target whose line ends with "## GROUP: TEXT".
help:
	@for group in 'Every day' 'More tests' Speed 'Before a release' Install; do \
		printf '\n%s\n' "$$group"; \
		sed -nE "s/^([a-z -]+):.* ## $$group: /\1\t/p" Makefile | awk -F '\t' '{ printf "  %-16s  %s\n", $$1, $$2 }'; \
	done
	@printf '\nscripts/README.md says when to use which, and how long it takes.\n'

# Starts a real cluster of three, kills its leader, and shows that nothing acknowledged was lost. With ETCD=1, curl
# uses it too, through etcd's API. With SQL=1, it holds an SQLite database, which curl uses through libSQL's protocol.
# The storage lmdb cannot use LMDB 1.0, whose previews call themselves 0.9.90.
run: STORAGE = $(shell pkg-config --exists 'lmdb >= 0.9.90' 2>/dev/null && echo sqlite || echo lmdb)
run: TRAITS = default$(if $(filter 1 sqlite,$(SQL) $(STORAGE)),$(comma)SQLite)$(if $(filter 1,$(ETCD)),$(comma)Etcd)
run: deps ## Every day: start three nodes and kill the leader; KEEP=1 leaves them running, ETCD=1 adds etcd's API, SQL=1 serves SQL
	@scripts/show-progress.sh 'Building raftd and raftctl' bash -c \
		'for program in raftd raftctl; do $(SWIFT) build $(DEBUG) --traits $(TRAITS) --product $$program || exit; done'
	@STORAGE=$(STORAGE) BINARIES=.build-test/debug scripts/run-demo.sh

# One write's trace through a gateway and three nodes.
trace: deps ## Every day: show the trace of one put through etcd's API
	@$(SWIFT) build -c release --traits default,Etcd --product raftd
	@scripts/show-trace.sh

# TESTS are regular expressions for the names of tests, which then run even if they are slow. Only their targets are built,
# and the programs only for the target that starts them.
TESTED = $(if $(TESTS),$(shell scripts/find-tests.sh owners $(TESTS)))
BUILD_TESTS = $(if $(TESTED),SWIFT_RAFT_ONLY="$(TESTED) $(TEST_PROGRAMS)") scripts/show-progress.sh 'Building the tests' env \
	$(SWIFT) build $(if $(filter IntegrationTests,$(or $(TESTED),IntegrationTests)),--build-tests,--product swift-raftPackageTests)
test: deps ## Every day: run the quick tests; TESTS=NAME runs some, quick or slow
	@$(BUILD_TESTS) $(TEST)
	@$(if $(TESTS),SWIFT_RAFT_SLOW=1) $(if $(filter ProofTests,$(TESTED)),SWIFT_RAFT_PROVE=1) \
		scripts/run-tests.sh .build-test/debug $(TESTS)

# Other traits rebuild the modules of this package, but not those of others.
test-all: deps ## More tests: run the quick and the slow tests, with the traits TLS, Etcd and SQLite; TESTS=NAME runs some
	@command -v openssl >/dev/null || scripts/install-packages.sh openssl
	@$(BUILD_TESTS) $(DEBUG) --traits default,$(HEAVY_TRAITS)
	@SWIFT_RAFT_SLOW=1 scripts/run-tests.sh .build-test/debug $(TESTS)

# The proofs that take longer, in release: all cases of randomised tests, seeds, mutations, the model checker, fuzzers, the budget;
# and the packages that `raftd new` writes. What takes one core goes side by side with what is built.
prove: switches ## More tests: run fixed and fresh seeds, mutations, the model checker and the whole budget
	@SWIFT_RAFT_ONLY="ProofTests raft-check $(TEST_PROGRAMS) $$(scripts/find-tests.sh targets $(LONG_TESTS))" \
		$(SWIFT) build --build-tests $(PROVE)
	@$(MAKE) --no-print-directory --jobs 2 --output-sync simulations templates
	@tests=$$(scripts/find-tests.sh names $(LONG_TESTS)) && RAFT_CHECK=$(CHECK) SWIFT_RAFT_PROVE=1 \
		scripts/run-tests.sh .build-prove/release ^ProofTests "^(?=IntegrationTests)$$tests" \
		"^(?=RaftSimulationTests)$$tests" "^(?!(Proof|Integration|RaftSimulation)Tests)$$tests"
	@$(CHECK) fuzz --duration 60
	@scripts/check-budget.sh

switches: deps
	@scripts/add-switches.py $(TREE) $(LONG_TESTS)

# These two need what `prove` has built.
templates:
	@scripts/check-templates.sh .build-prove/release/raftd $(DEBUG)

simulations:
	@$(CHECK) suite prove $(FRESH)

# The suites of sockets, clients, storage and threads, under a sanitizer. Leaks are not looked for: that needs rights that
# a container does not give.
sanitize-thread: ## More tests: look for data races in the core, sockets, clients, storage and the gateway for etcd's API
sanitize-address: ## More tests: look for memory errors in sockets, clients and storage
sanitize-thread sanitize-address: sanitize-%: build-%
	@SWIFT_RAFT_SLOW=1 ASAN_OPTIONS=detect_leaks=0 scripts/run-tests.sh .build-$*/debug \
		'^Raft(Client|ctl|Platform)Tests|$(SERVER_TESTS)' \
		'^(?!Raft(Client|ctl|Platform|Service|Etcd|KeyValue)Tests)|$(THREADED_PLUGIN_TESTS)'

build-thread: SANITIZED_TESTS += RaftEtcdTests RaftKeyValueTests $(notdir $(wildcard Tests/Consensus/Core*Tests))
build-thread: MORE_TRAITS := ,Etcd
build-thread build-address: build-%: deps
	@SWIFT_RAFT_ONLY="$(SANITIZED_TESTS)" $(SWIFT) build --build-tests --sanitize $* -Xswiftc -DSANITIZED $(QUICK) \
		--traits default$(MORE_TRAITS) --scratch-path .build-$*

# Attacks real nodes on their sockets, for ten minutes or SECONDS. Then attacks their etcd gateway for the same time.
# Then both get bursts of legal, expensive requests, for six minutes.
fuzz: SECONDS := 600
fuzz: raft-check $(CHECKED) ## More tests: attack real nodes for SECONDS
	@$(SWIFT) build $(PROVE) --product raftd
	@$(CHECK) fuzz --duration $(SECONDS)
	@DURATION=$(SECONDS) Tests/EndToEnd/etcd/check.sh fuzz bursts

# Runs libFuzzer on each decoder, or on DECODERS, for five minutes or SECONDS. The build is for debugging, because that
# checks assertions and the bounds of unsafe buffers. Only Swift is instrumented.
fuzz-decoders: SECONDS := 300
fuzz-decoders: FOLDER := .build-fuzz
fuzz-decoders: deps ## More tests: fuzz the decoders by coverage, each for SECONDS; DECODERS=NAME runs some
	@command -v openssl >/dev/null || scripts/install-packages.sh openssl
	@SWIFT_RAFT_ONLY=raft-fuzz $(SWIFT) build --product raft-fuzz --scratch-path $(FOLDER) --traits default,TLS,SQLite \
		$(QUICK) $(addprefix -Xswiftc ,-sanitize=fuzzer -profile-generate -profile-coverage-mapping)
	@scripts/fuzz-decoders.py $(FOLDER) $(SECONDS) $(DECODERS)

# Writes everything that is made from code: tables in the guides, the catalogue for journald, golden values.
generate: deps ## Every day: write the tables and files that are made from code
	@$(SWIFT) build --build-tests $(TEST)
	@GENERATE=1 SWIFT_RAFT_SLOW=1 scripts/run-tests.sh .build-test/debug \
		'Golden|RuleBookTests|EventKindTests|SpanRecorderTests|MetricTableTests|SettingsTableTests|BackupFileTests'
	@scripts/write-limits.py
	@scripts/copy-headlines.py

sim: SEEDS ?= 1000
sim: raft-check ## More tests: simulate SEEDS fresh seeds of each workload, from FROM on
	@$(CHECK) suite sim $(FRESH)

model: raft-check ## More tests: run the model checker with larger bounds
	@$(CHECK) suite model

soak: $(CHECKED) ## More tests: see that nothing grows in an hour of Kubernetes' load with faults; or in MINUTES
	@Tests/EndToEnd/etcd/check.sh soak

# A gibibyte of state, built, streamed and installed under load: minutes, and some gigabytes of disk.
large: release ## More tests: build and transfer a gibibyte of state
	@RAFT_LARGE=1 RAFT_BINARIES="$(CURDIR)/.build/release" $(SWIFT) test --no-parallel $(TEST) --filter LargeStateTests

seeds: raft-check ## More tests: record a seed that detects each mutation, after a change has given the seeds other runs
	@$(CHECK) mutations --record

raft-check: switches ## More tests: build the simulator and the model checker
	@$(SWIFT) build $(PROVE) --product raft-check

# What must pass before a release, and need not run for each change. It takes hours, so a failure does not stop it, and
# tests that have passed on this commit do not run again. Tests/EndToEnd/README.md says how to select tests or start afresh.
release-check: ## Before a release: run the end-to-end tests, the sanitizers, deb and docs, as root; it resumes
test-system: ## Before a release: only real systemd, power failures, full disks and partitions, as root
release-check test-system:
	@[ $$UID = 0 ] || { echo "make $@ needs root; Tests/EndToEnd/run skips the tests that do"; exit 1; }
	@Tests/EndToEnd/run $(if $(filter test-system,$@),-k test_system)

# No part of release-check, because it uses whichever Swift Debian's suite sid has. BINARIES replaces the programs for x86-64.
cross-check: deps ## More tests: build for arm64 with Debian's Swift, and run mixed clusters under qemu, as root
	@QUICK='$(QUICK)' scripts/cross-build.sh
	@$(if $(BINARIES),,scripts/show-progress.sh 'Building raftd and raftctl' bash -c \
		'for program in raftd raftctl; do $(SWIFT) build $(TEST) --product $$program || exit; done')
	@Tests/EndToEnd/mix-architectures.py

# Counts the instructions of a proposal with tracing and without, under valgrind: minutes.
trace-cost: deps ## Speed: measure the cost of tracing
	@scripts/check-trace-cost.sh

# Counts instructions and allocations of a proposal under valgrind, and compares them with scripts/budget.txt: minutes.
budget: deps ## Speed: compare the cost of a write, and of calls of etcd's API, with scripts/budget.txt
	@scripts/check-budget.sh

# Prints the standard table: an embedded node beside etcd's Raft library, for which it installs Go.
# TABLE=durable is for real processes and disks: many minutes.
# TABLE=modules compares the storages and the transports.
# TABLE=width measures large requests at two sizes, beside plain SQLite and etcd.
# TABLE=round-trips measures SQL commits over a slow network, beside dqlite and PostgreSQL, which it installs.
# ROWS chooses among the rows of the tables standard and width. BINARIES is a directory of programs that are already built.
bench: TABLE := standard
bench: BUILT = $(or $(BINARIES),.build/release)
bench: PEER = .build/measure-etcd-raft
bench: PRODUCTS = $(if $(filter standard,$(TABLE)),,raftd) $(if $(filter width round-trips,$(TABLE)),raftctl) \
	$(if $(filter round-trips,$(TABLE)),,raft-bench)
bench: TRAITS = $(if $(filter standard durable,$(TABLE)),,--traits default$(comma)Etcd$(comma)SQLite)
bench: deps ## Speed: measure throughput and latency; TABLE=NAME chooses another table
	@for program in $(if $(BINARIES),,$(PRODUCTS)); do $(SWIFT) build -c release $(TRAITS) --product $$program || exit 1; done
	@export BINARIES=$(BUILT); case $(TABLE) in \
		width) scripts/measure-width.py $(ROWS) ;; \
		round-trips) Tests/EndToEnd/sqlite/measure-round-trips.py ;; \
		standard) scripts/build-etcd-raft.sh $(PEER) && $(BUILT)/raft-bench --table --peer $(PEER) $(if $(ROWS),--rows $(ROWS)) ;; \
		*) $(BUILT)/raft-bench --table $(TABLE) $(if $(ROWS),--rows $(ROWS)) ;; \
	esac

lint: ## Every day: check format, imports, words, links, scripts and kept data
	@$(SWIFT) format lint --strict --configuration .swift-format --recursive Package.swift \
		$(wildcard Sources Plugins Tools Examples Tests)
	@scripts/check-structure.py
	@scripts/check-words.sh
	@scripts/check-guides.py
	@scripts/link-docs.py --check
	@scripts/write-limits.py --check
	@scripts/copy-headlines.py --check
	@scripts/add-switches.py --check
	@scripts/lint-scripts.sh
	@scripts/check-kept-data.sh
	@! grep -nP 'environment\["(?!SWIFT_RAFT_)' Package.swift || \
		{ echo "Package.swift also runs in the builds of users: begin its variables with SWIFT_RAFT_"; exit 1; }

# One site for all modules, in docs-archive. Its start page is Documentation.docc/Start.md.
docs: deps ## Every day: build the guides and the API as a site
	@scripts/build-docs.sh docs-archive $(QUICK)

release: deps ## Install: build raftd and raftctl with optimisation
	@$(SWIFT) build -c release --product raftd
	@$(SWIFT) build -c release --product raftctl

# Builds raftctl, and raftd or another DAEMON, which is a product of the package in the folder PACKAGE.
static: deps ## Install: build them for hosts without Swift
	@[ -n "$(SQLITE)" ] || scripts/sqlite/build-library.sh $(HELD)
	@scripts/sqlite/prepare-static.sh "$(or $(SQLITE),$(HELD))" $(HELD) .build/static/release/raftctl $(PROGRAMS)/release/$(DAEMON)
	@$(SWIFT) build $(STATIC) $(INSTALLED) --scratch-path .build/static --product raftctl
	@$(SWIFT) build $(STATIC) $(if $(filter .,$(PACKAGE)),$(INSTALLED)) --package-path $(PACKAGE) --scratch-path $(PROGRAMS) \
		--product $(DAEMON)

# Installs these programs with their manuals and units.
install: static ## Install: install them below DESTDIR and PREFIX
	@$(SWIFT) build --package-path .build/static/checkouts/swift-argument-parser --scratch-path .build/manual \
		--product generate-manual
	@DESTDIR=$(DESTDIR) PREFIX=$(PREFIX) UNIT_TYPE=$(UNIT_TYPE) MANUAL_DATE=$(MANUAL_DATE) scripts/install-daemon.sh \
		$(PROGRAMS)/release/$(DAEMON) .build/static/release/raftctl .build/manual/debug/generate-manual

# A Debian package below .build with the same files, for systems without Swift.
deb: ## Install: make a Debian package
	@rm -rf .build/deb
	@$(MAKE) --no-print-directory install DESTDIR=$(CURDIR)/.build/deb PREFIX=/usr UNIT_TYPE=notify
	@scripts/make-deb.sh $(DAEMON) .build/deb .build

deps: ## Every day: install missing system libraries
	@scripts/install-dependencies.sh
