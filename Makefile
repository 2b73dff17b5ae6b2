# make build             build the programs in bin/
# make install           copy them, with systemd units and manual pages, to PREFIX (default: /usr/local)
# make demo              watch a local cluster survive a broken GPU and a killed controller
# make test              run the unit tests, and the main tasks on a cluster of real daemons
# make test-integration  run the other end-to-end tests, the simulations and the slow unit tests
# make test-full         run all tests, including those that need large packages, which it installs
# make lint              check formatting, and run go vet and staticcheck
# make generate          regenerate the codecs, protobuf code, OpenAPI description and reference pages
#
# The top of the Makefile lists further targets, for packages, benchmarks and the web UI.

# make deb, make rpm   build the packages in dist/; ARCH=arm64 or ARCH=amd64 cross-compiles
# make tar             the same for an archive of the files that make install copies
# make laptop          build the archives of the program for users' own computers, for LAPTOP_PLATFORMS
# make image           build the container image IMAGE (default: muster) on BASE, with docker or podman
# make image-files     only prepare dist/image, which the Dockerfile copies
# make release         build the packages, archives and chart of a release, with bills of materials and checksums, in dist/VERSION
# make publish         build the image from those archives with podman, and push it and the chart to REPOSITORY
# make release-notes   print this version's section of the changelog
# make check-tag       check that TAG names this version, and that the changelog has its date
# make test-race       run the unit tests with the race detector
# make test-full-PART  run one part of make test-full: core, e2e, compat, robustness, vm, sched, install or race
# make test-slowest    list the slowest tests of the last run
# make test-skipped    list the tests that the last run skipped, and why
# make docs-test       run the commands in the documentation against the packages (needs root)
# make test-site       test the packages at a site with LDAP, network mounts, logind and Lmod (needs root)
# make pilot           run jobs that combine features on that site for 25 minutes, with noise, faults and administration (needs root)
# make pilot-selftest  check that the pilot detects deliberately injected bugs (needs root)
# make fuzz            fuzz the controller with user requests for FUZZ_TIME, then flood it for FLOOD_TIME
# make vulncheck       look for known vulnerabilities in the code that the programs call (needs vuln.go.dev)
# make cover           report statement coverage, including the end-to-end tests
# make conformance     run the black-box Slurm conformance suite (needs root)
# make bench           benchmark a cluster of three controllers and four nodes
# make bench-slurm     run all of its workloads alternately with a private Slurm, and compare them (needs root and Slurm)
# make bench-compare   the same with the build of commit BASE
# make bench-live      benchmark scheduling on 10,000 simulated nodes with 100,000 pending jobs
# make bench-wide      benchmark the life of one job on up to 2,048 simulated nodes
# make bench-growth    time every feature at a usual size and at ten times that (needs root)
# make bench-packages  run the Go benchmarks
# make chaos-selftest  check that test/robustness/chaos detects deliberately injected bugs
# make ui              rebuild the web UI's bundle and check its types (needs Node.js 26)
# make ui-check        check its types, and that the committed bundle is reproducible
# make docs            build the documentation site in dist/docs (needs micromamba, or set MKDOCS)
# make record-logs     record the tests' Raft logs for an unreleased cluster version, and check their coverage
# make freeze          record the public API, the stored formats and files in them as those of a release

BIN     ?= bin
GO      ?= go
PREFIX  ?= /usr/local
VERSION := $(shell sed -n 's/^const Number = "\(.*\)"$$/\1/p' internal/version/version.go)
LDFLAGS := -s -w
# Packages that are tested at once: one more than the cores, because cluster tests mostly wait.
TEST_JOBS ?= $(shell expr "$$(nproc)" + 1)
# Parallel tests that run at once in one package.
TEST_PARALLEL ?= 4
UI := ctld/http/web/ui
MKDOCS_MATERIAL_VERSION := 9.7.6
MKDOCS_ENV = $(CACHE)/mkdocs-$(MKDOCS_MATERIAL_VERSION)
MKDOCS ?= $(MKDOCS_ENV)/bin/mkdocs
# The pages of the documentation site, and the files to which they link. A copy of a Go file would become a package.
DOCS_FILES = *.md LICENSE docs examples */DESIGN.md ctld/store/DESIGN.md $(UI)/src/logo.svg \
             test/bench/slurm.sh test/sched/scenarios/README.md
COVER_DIR ?= cover
FUZZ_TIME ?= 30m
FLOOD_TIME ?= 5m
FUZZ_SEED ?= 1
# The pilot begins rounds for PILOT_TIME, on the site or on dev, a development cluster. PILOT_ONLY restricts its tables.
PILOT_TIME ?= 12m
PILOT_SEED ?= 1
PILOT_ON ?= site
PILOT_ONLY ?=
# The directory of real workload traces for test/baselines in make test-full. Without it, those tests are skipped.
TRACES ?=

DIST ?= dist
CACHE = $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/muster
HOST_ARCH = $(shell $(GO) env GOHOSTARCH)
ARCH = $(HOST_ARCH)
TRIPLET = $(subst arm64,aarch64,$(subst amd64,x86_64,$(ARCH)))-linux-gnu
CROSS_CC = $(TRIPLET)-gcc
# The directory below which libpmix is installed for a cross build, if not /.
CROSS_ROOT =
# The environment of a cross build; empty for this host's architecture. Without the FDO rules, pkgconf also puts
# CROSS_ROOT in the run-time search path of muster-pmix.
CROSS = $(if $(filter-out $(HOST_ARCH),$(ARCH)),GOARCH=$(ARCH) CC=$(CROSS_CC) PKG_CONFIG_FDO_SYSROOT_RULES=1 \
          PKG_CONFIG_SYSROOT_DIR=$(CROSS_ROOT) PKG_CONFIG_LIBDIR=$(CROSS_ROOT)/usr/lib/$(TRIPLET)/pkgconfig)
# Packages are linked against the C library of the oldest supported distribution, if micromamba can provide it.
OLDEST_GLIBC := 2.28
SYSROOT_ENV = $(CACHE)/sysroot-$(ARCH)-$(OLDEST_GLIBC)
SYSROOT ?= $(if $(shell command -v micromamba),$(SYSROOT_ENV)/$(TRIPLET:-linux-gnu=-conda-linux-gnu)/sysroot)
# The host's libpmix needs the host's C library, which the target has its own versions of.
SYSROOT_FLAGS = CGO_CFLAGS='$(CGO_CFLAGS) --sysroot=$(SYSROOT)' \
                CGO_LDFLAGS='--sysroot=$(SYSROOT) -B$(SYSROOT)/usr/lib64 -L$(SYSROOT)/usr/lib64 -L$(SYSROOT)/lib64 -Wl,--allow-shlib-undefined'
# The programs that go into packages and archives.
PROGRAMS = $(DIST)/bin-$(ARCH)
# The programs that make install copies. Those in BIN generate the manual pages, so they must be for this host.
INSTALL_FROM = $(BIN)
# Raise RELEASE to package the same version again.
RELEASE = 1
MAINTAINER = Muster maintainers <maintainers@muster.invalid>
LAPTOP_PLATFORMS = linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64
IMAGE = muster
CONTAINER_ENGINE ?= $(if $(shell command -v docker),docker,podman)
# Further options of its build command.
IMAGE_FLAGS =
IMAGE_OPTIONS = --file Dockerfile $(if $(BASE),--build-arg BASE=$(BASE)) --build-arg FILES=. --build-arg VERSION=$(VERSION) \
                --build-arg REVISION=$(shell git rev-parse HEAD 2>/dev/null) $(IMAGE_FLAGS)
# The name of a release's image, without a tag. It becomes the chart's default, and the chart is pushed below it.
REPOSITORY =
# Further options of helm push.
HELM_FLAGS =
HELM_VERSION := 4.2.0
SYFT_VERSION := 1.44.0
RELEASE_TOOLS = $(CACHE)/helm-$(HELM_VERSION)-syft-$(SYFT_VERSION)
RELEASE_ENV = VERSION=$(VERSION) DIST="$(abspath $(DIST))/$(VERSION)" REPOSITORY='$(REPOSITORY)' TOOLS="$(RELEASE_TOOLS)/bin"
GOVULNCHECK_VERSION := v1.11.0
NFPM_VERSION := v2.48.0
NFPM = $(CACHE)/nfpm-$(NFPM_VERSION)/nfpm

# Further build tags of the programs.
TAGS :=

# Fewer garbage collections speed up the compiler and linker. Add no flag here that changes their output,
# such as -trimpath or -gcflags: plain go commands would no longer share the build cache.
export GOFLAGS += '-toolexec=env GOGC=400'

# NVIDIA's header marks some functions as deprecated that go-nvml still wraps.
export CGO_CFLAGS ?= -O2 -g -Wno-deprecated-declarations

# The build tag of muster-pmix, set only if this host can build it.
PMIX = $(shell GO=$(GO) packaging/can-build.sh pmix >/dev/null && echo pmix)

# Slurm's commands. Each is a symbolic link to muster-cmds.
COMMANDS := sacct sacctmgr salloc sattach sbatch sbcast scancel scontrol scrontab \
            sdiag seff sinfo sprio squeue sreport sshare srun sstat strigger swait

# The results of the last test run, as go test -json prints them.
TEST_LOG = .test-log.json
# Failures are printed at once, so that a run which is cut short still shows them.
GO_TEST = $(GO) tool gotestsum --format pkgname-and-test-fails --format-icons text --format-hide-empty-pkg --hide-summary skipped \
          --jsonfile $(TEST_LOG) -- -vet=off -p $(TEST_JOBS) -parallel $(TEST_PARALLEL)
WITH_BIN = MUSTER_BIN="$(abspath $(BIN))"
FULL_TEST = $(WITH_BIN) MUSTER_FULL=1 MUSTER_TRACES="$(abspath $(TRACES))" FAILOVER_JOBS=10000 \
            $(GO_TEST) -tags 'full,$(PMIX)' -timeout 3h
FULL_PARTS := core e2e compat conformance robustness vm sched install race
# make test-full starts these first, so that none of them runs alone at the end.
SLOWEST_PACKAGES := ./test/robustness/outages ./test/robustness/chaos ./test/e2e/training ./test/e2e/browser ./test/robustness/failover \
                    ./test/sched/property ./test/install/...
# The packages that match the pattern $(1), except the one that test-full-vm runs.
without_vm = $$($(GO) list -tags 'full,$(PMIX)' $(1) | grep -v '/test/robustness/vm$$')

# The packages that match the patterns $(1) and have tests. The others need no build.
with_tests = $(shell $(GO) list -e -tags '$(PMIX)' -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' $(1))
# The packages outside test/ whose tests start controllers, node daemons or shepherds.
DAEMON_PACKAGES := muster/ctld muster/noded muster/noded/shepherd/launcher
UNIT_PACKAGES = $(filter-out muster/test muster/test/% $(DAEMON_PACKAGES),$(call with_tests,./...))
SMOKE_PACKAGE := muster/test/e2e/smoke
# The packages that test less with -short, which also reduces the cases of rapid.
SHORTENED_PACKAGES = $(sort $(dir $(shell grep -rlE --include='*_test.go' 'testing\.Short|pgregory.net/rapid' ./*/)))
# The slowest start first, so that none of them runs alone at the end.
INTEGRATION_PACKAGES = ./test/e2e ./test/robustness/failover ./test/robustness/chaos ./test/sched/property $(DAEMON_PACKAGES) \
                       $(filter-out $(SMOKE_PACKAGE),$(call with_tests,./test/... $(SHORTENED_PACKAGES)))

.PHONY: help build build-static build-cgo install programs deb rpm tar laptop image image-files release publish release-notes check-tag demo test test-integration test-race test-slowest test-skipped test-full $(FULL_PARTS:%=test-full-%) test-full-packages vet test-full-setup docs-test test-site fuzz lint vulncheck cover conformance bench \
        bench-slurm bench-compare bench-live bench-wide bench-growth bench-packages chaos-selftest pilot pilot-selftest ui ui-check generate record-logs freeze clean

build: build-cgo build-static

help:
	@sed -E '/^$$/Q; s/^# ?//' Makefile

# The commands also run inside containers, which may have any C library or none.
build-static:
	CGO_ENABLED=0 $(GO) build -tags '$(TAGS)' -ldflags '$(LDFLAGS)' -o $(BIN)/ ./cmd/muster ./cmd/musterd ./cmd/muster-shepherd ./cmd/muster-user-helper ./cmd/muster-cmds
	@for c in $(COMMANDS); do ln -sfn muster-cmds $(BIN)/$$c; done
	@ln -sfn muster-user-helper $(BIN)/enroot

# The programs that are linked against the C library. They are optional here; packaging/package.sh checks for them.
build-cgo:
	@mkdir -p $(BIN)
	@for part in nvml pmix; do \
		if why=$$(GO=$(GO) packaging/can-build.sh $$part); then \
			echo CGO_ENABLED=1 $(GO) build -tags pmix -o $(BIN)/ ./cmd/muster-$$part; \
			CGO_ENABLED=1 $(GO) build -tags netgo,pmix,$(TAGS) -ldflags '$(LDFLAGS)' -o $(BIN)/ ./cmd/muster-$$part && continue; \
			why="it failed to compile; see the errors above"; \
		fi; \
		rm -f $(BIN)/muster-$$part; echo "skipping muster-$$part: $$why"; \
	done

# install(1) replaces files instead of overwriting them, so running programs are not affected.
# It builds missing programs first, but not under sudo, which would leave files of root in the checkout.
install: $(shell test -x $(BIN)/musterd || test -n "$$SUDO_USER" || echo build)
	@test -x $(BIN)/musterd || { echo "$(BIN) is empty: run make build first, as an ordinary user" >&2; exit 1; }
	install -d $(DESTDIR)$(PREFIX)/bin $(DESTDIR)$(PREFIX)/lib/systemd/system
	@for f in $(INSTALL_FROM)/*; do \
		to=$(DESTDIR)$(PREFIX)/bin/$${f##*/}; \
		if [ $${f##*/} = enroot ] && [ -e $$to ] && [ "$$(readlink $$to)" != muster-user-helper ]; then \
			echo "keeping NVIDIA's $$to, which cannot reach Muster's containers; choose another PREFIX to have both" >&2; \
		elif [ -L $$f ]; then ln -sfn $$(readlink $$f) $$to; \
		else install $$f $(DESTDIR)$(PREFIX)/bin/ || exit 1; fi; \
	done
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/muster/monitoring docs/monitoring/*
	umask 022 && cp -R --no-preserve=mode packaging/ansible $(DESTDIR)$(PREFIX)/share/muster/
	install -D -m 644 packaging/systemd/muster.sysusers $(DESTDIR)$(PREFIX)/lib/sysusers.d/muster.conf
	install -D -m 644 packaging/systemd/logind.conf $(DESTDIR)$(PREFIX)/lib/systemd/logind.conf.d/50-muster.conf
	install -D -t $(DESTDIR)$(PREFIX)/share/muster/apparmor packaging/apparmor/load-profile
	sed 's,/usr/lib/muster/bin,$(PREFIX)/bin,' packaging/apparmor/muster-user-helper > $(DESTDIR)$(PREFIX)/share/muster/apparmor/muster-user-helper
	install -D -t $(DESTDIR)$(PREFIX)/share/muster/selinux packaging/selinux/load-module
	install -m 644 -t $(DESTDIR)$(PREFIX)/share/muster/selinux packaging/selinux/muster.cil
	@if [ -z "$(DESTDIR)" ] && [ "$$(id -u)" = 0 ]; then $(PREFIX)/share/muster/apparmor/load-profile && $(PREFIX)/share/muster/selinux/load-module; fi
	@packaging/generate.sh $(BIN) $(DESTDIR)$(PREFIX)/share zsh/site-functions $(notdir $(wildcard $(INSTALL_FROM)/muster*)) $(COMMANDS)
	@for f in packaging/systemd/*.service; do \
		sed 's,/usr/local/bin,$(PREFIX)/bin,' $$f > $(DESTDIR)$(PREFIX)/lib/systemd/system/$${f##*/} || exit 1; \
	done

# The native programs are always needed, because they generate the manual pages.
programs: build $(SYSROOT)
	@$(if $(CROSS),command -v $(CROSS_CC) >/dev/null || { echo "muster-nvml for $(ARCH) needs the cross compiler $(CROSS_CC)" >&2; exit 1; })
	rm -rf $(PROGRAMS) && mkdir -p $(PROGRAMS)
	$(if $(CROSS),$(CROSS) $(MAKE) build-static BIN=$(PROGRAMS),cp -P $(BIN)/* $(PROGRAMS))
	$(if $(CROSS)$(SYSROOT),$(CROSS) $(if $(SYSROOT),$(SYSROOT_FLAGS)) $(MAKE) build-cgo BIN=$(PROGRAMS))

deb rpm: $(NFPM)
deb rpm tar image-files: programs
	@ARCH=$(ARCH) VERSION=$(VERSION) RELEASE=$(RELEASE) MAINTAINER='$(MAINTAINER)' COMMANDS='$(COMMANDS)' \
		OLDEST_GLIBC=$(OLDEST_GLIBC) STRICT=$(STRICT) GO=$(GO) NFPM="$(abspath $(NFPM))" BIN="$(abspath $(BIN))" \
		PROGRAMS="$(abspath $(PROGRAMS))" DIST="$(abspath $(DIST))" packaging/package.sh $@

laptop:
	@VERSION=$(VERSION) PLATFORMS='$(LAPTOP_PLATFORMS)' GO=$(GO) DIST="$(abspath $(DIST))" packaging/laptop.sh

# Podman's default format has no HEALTHCHECK.
image: image-files
	BUILDAH_FORMAT=docker $(CONTAINER_ENGINE) build --tag $(IMAGE) $(if $(CROSS),--platform linux/$(ARCH)) $(IMAGE_OPTIONS) $(DIST)/image

# Without micromamba, the script says what to install.
release: $(if $(shell command -v micromamba),$(RELEASE_TOOLS)/bin/helm)
	@$(RELEASE_ENV) HOST_ARCH=$(HOST_ARCH) CACHE="$(CACHE)" MAKE="$(MAKE)" packaging/release.sh

publish: $(RELEASE_TOOLS)/bin/helm
	@$(RELEASE_ENV) IMAGE_OPTIONS='$(IMAGE_OPTIONS)' HELM_FLAGS='$(HELM_FLAGS)' packaging/publish.sh

release-notes:
	@awk '/^## / { wanted = ($$2 == "$(VERSION)"); next } wanted' CHANGELOG.md

check-tag:
	@test '$(TAG)' = 'v$(VERSION)' || { echo "the tag is '$(TAG)', but internal/version says v$(VERSION)" >&2; exit 1; }
	@grep -qxE '## $(VERSION) - [0-9]{4}-[0-9]{2}-[0-9]{2}' CHANGELOG.md || { echo "CHANGELOG.md has no date for $(VERSION)" >&2; exit 1; }

$(RELEASE_TOOLS)/bin/helm:
	micromamba create --yes --quiet --prefix $(RELEASE_TOOLS) --override-channels --channel conda-forge \
		kubernetes-helm=$(HELM_VERSION) syft=$(SYFT_VERSION)

$(SYSROOT_ENV)/%/sysroot:
	micromamba create --yes --quiet --prefix $(SYSROOT_ENV) --override-channels --channel conda-forge \
		sysroot_linux-$(subst arm64,aarch64,$(subst amd64,64,$(ARCH)))=$(OLDEST_GLIBC)

$(NFPM):
	GOBIN="$(abspath $(@D))" GOFLAGS= $(GO) install github.com/goreleaser/nfpm/v2/cmd/nfpm@$(NFPM_VERSION)

demo: build
	BIN="$(abspath $(BIN))" examples/demo.sh

test: build
	@$(WITH_BIN) $(GO_TEST) -tags '$(PMIX)' -short -timeout 10m $(SMOKE_PACKAGE) $(UNIT_PACKAGES)

test-integration: build
	@$(WITH_BIN) $(GO_TEST) -tags '$(PMIX)' -count=1 -timeout 40m $(INTEGRATION_PACKAGES)

test-race:
	@$(GO_TEST) -tags '$(PMIX)' -race -short -timeout 20m $(UNIT_PACKAGES)

test-slowest:
	@$(GO) tool gotestsum tool slowest --jsonfile $(TEST_LOG) --num 30

test-skipped:
	@$(GO) tool gotestsum --format standard-quiet --hide-summary failed,errors --raw-command -- cat $(TEST_LOG) | sed -n '/^=== Skipped/,$$p'

# The race detector runs even if another test has failed.
test-full:
	$(MAKE) --keep-going --jobs=1 test-full-vm test-full-packages test-full-conformance test-full-race

# All other parts in one run, so that packages which mostly wait overlap with the rest.
test-full-packages: test-full-setup vet
	$(FULL_TEST) $(SLOWEST_PACKAGES) $(call without_vm,./...)

test-full-setup:
	@test/packages.sh
	@if command -v npm >/dev/null; then $(MAKE) $(UI)/node_modules; else echo "npm is not installed: tests that need the web UI's packages are skipped"; fi
	$(MAKE) build

test-full-core: test-full-setup vet
	$(FULL_TEST) $$($(GO) list ./... | grep -v '^muster/test/') ./test ./test/framework/...

test-full-e2e test-full-compat test-full-robustness test-full-install: test-full-%: test-full-setup
	$(FULL_TEST) $(call without_vm,./test/$*/...)

# The emulated machines run alone. Their clocks follow real time, so beside other tests they get so
# little done that systemd gives up on starting its services.
test-full-vm: test-full-setup
	$(FULL_TEST) ./test/robustness/vm

# This runs alone too, because it needs an idle host.
test-full-conformance: conformance

test-full-sched: test-full-setup
	$(FULL_TEST) ./test/sched/... ./test/baselines/... ./test/bench/...

test-full-race: test-full-setup
	$(GO_TEST) -tags '$(PMIX)' -race -short -timeout 60m $(DAEMON_PACKAGES) $(UNIT_PACKAGES)

docs-test: build
	$(WITH_BIN) $(GO) test -tags full -v -count=1 -timeout 30m ./test/install/docs

# The tests mostly wait, so more of them run at once.
test-site: build
	$(WITH_BIN) $(GO) test -tags full -v -count=1 -parallel 6 -timeout 30m ./test/install/site

PILOT = $(GO) test -C test/robustness/pilot -tags full -v -count=1 -timeout 0

# A pilot that is restricted to some entries skips the tests of the health policy.
pilot: build
	$(if $(PILOT_ONLY),,$(WITH_BIN) $(GO) test -tags full -count=1 -parallel 6 -timeout 30m ./test/robustness/recovery)
	$(WITH_BIN) $(PILOT) -run '^TestPilot$$' -on $(PILOT_ON) -seed $(PILOT_SEED) -duration $(PILOT_TIME) -only '$(PILOT_ONLY)'

pilot-selftest:
	$(MAKE) build BIN=$(BIN)-faults TAGS=faults
	MUSTER_BIN="$(abspath $(BIN)-faults)" MUSTER_DIST= $(PILOT) -run Planted -planted

fuzz: build
	$(GO) test -v -count=1 -timeout 0 -run '^TestFuzz$$' ./test/robustness/requestfuzz -duration $(FUZZ_TIME) -seed $(FUZZ_SEED) -keep-going
	$(WITH_BIN) $(GO) test -v -count=1 -timeout 0 ./test/robustness/requestfuzz/flood -duration $(FLOOD_TIME) -seed $(FUZZ_SEED)

# staticcheck is pinned in go.mod and configured in staticcheck.conf. The tags include the slow
# tests, so that helpers which only they call are not reported as unused.
lint: vet
	@out=$$(gofmt -l $$($(GO) list -tags full,record -f '{{.Dir}}/*.go' ./...)); if [ -n "$$out" ]; then echo "not formatted (run gofmt -w):"; echo "$$out"; exit 1; fi
	$(GO) tool staticcheck -tags full,record ./...

vet:
	$(GO) vet -tags 'full,record,$(PMIX)' ./...
	for os in darwin windows; do GOOS=$$os CGO_ENABLED=0 $(GO) build -o /dev/null ./cmd/muster-laptop || exit 1; done

vulncheck:
	$(GO) run golang.org/x/vuln/cmd/govulncheck@$(GOVULNCHECK_VERSION) -tags '$(PMIX)' ./cmd/...

cover:
	OUT="$(abspath $(COVER_DIR))" GO=$(GO) test/cover.sh

conformance: build
	BIN="$(abspath $(BIN))" test/compat/conformance/run.sh

bench: build
	BIN="$(abspath $(BIN))" GO=$(GO) test/bench/run.sh $(BENCH_FLAGS)

bench-slurm: build
	BIN="$(abspath $(BIN))" GO=$(GO) test/bench/compare.sh slurm $(BENCH_FLAGS)

bench-compare: build
	BIN="$(abspath $(BIN))" GO=$(GO) test/bench/compare.sh "$(BASE)" $(BENCH_FLAGS)

bench-live: build
	$(GO) run -tags full ./test/bench/livebench -bin "$(abspath $(BIN))" $(BENCH_FLAGS)

bench-wide: build
	$(WITH_BIN) $(GO) test -C test/robustness/wide -count=1 -timeout 0 -lease 20s -simulated 128,512,2048 -real 8,32,64 $(BENCH_FLAGS)

bench-growth: build
	$(GO) run ./test/bench/growth -bin "$(abspath $(BIN))" $(BENCH_FLAGS)

bench-packages:
	$(GO) test -run '^$$' -bench . -benchmem ./...

chaos-selftest: build
	$(WITH_BIN) $(GO) test -tags full -v -count=1 -timeout 60m -run 'Planted|NormalBuilds' ./test/robustness/chaos

# make test fails if the committed bundle is out of date.
ui: $(UI)/node_modules
	cd $(UI) && $(GO) run -tags full ./build
	$(MAKE) ui-check

ui-check: $(UI)/node_modules
	$(GO) test -tags full -vet=off -count=1 ./$(UI)/build
	cd $(UI) && npm run --silent check

$(UI)/node_modules: $(UI)/package-lock.json
	cd $(UI) && npm ci --ignore-scripts --no-audit --no-fund
	@touch $@

.PHONY: docs
docs: $(filter $(MKDOCS_ENV)/%,$(MKDOCS))
	rm -rf $(DIST)/docs-source && mkdir -p $(DIST)/docs-source
	cp -R --parents $(DOCS_FILES) $(DIST)/docs-source
	DOCS_SOURCE="$(abspath $(DIST))/docs-source" NO_MKDOCS_2_WARNING=1 $(MKDOCS) build --strict --site-dir "$(abspath $(DIST))/docs"
	@echo "To read and search the site, run: python3 -m http.server --bind localhost --directory $(DIST)/docs"

$(MKDOCS_ENV)/bin/mkdocs:
	micromamba create --yes --quiet --prefix $(MKDOCS_ENV) --override-channels --channel conda-forge \
		mkdocs-material=$(MKDOCS_MATERIAL_VERSION) mdx_truly_sane_lists=1.3

# The tests fail if a codec or a reference page is out of date. The protobuf code needs protoc 27
# or later, protoc-gen-go and protoc-gen-go-grpc.
generate:
	$(GO) generate ./internal/wire
	$(GO) run ./ctld/http/rest/openapi > api/v1/openapi.json
	MUSTER_GENERATE=1 $(GO) test -count=1 -run '^(TestReference|TestCompatibility|TestOutcomes)$$' ./conf ./health ./job/lifecycle ./cmd/muster-cmds ./state
	@if git diff --quiet HEAD -- api/pb/muster.proto 2>/dev/null; then :; elif command -v protoc >/dev/null; then \
		protoc --go_out=. --go_opt=paths=source_relative --go-grpc_out=. --go-grpc_opt=paths=source_relative api/pb/muster.proto; \
	else echo "protoc is not installed: api/pb was not regenerated"; fi

record-logs:
	GO=$(GO) test/record-logs.sh

# See "Stored formats" in docs/internals/releases.md.
# wiregen comes first, because it refuses a cluster version that is released. The file "commit" comes last, and makes it so.
freeze:
	@test -z "$$(git status --porcelain)" || { echo "commit your changes first: the release records its commit" >&2; exit 1; }
	$(GO) run ./internal/wire/wiregen -freeze
	$(MAKE) build
	$(GO) test -count=1 -run '^TestDescription' ./ctld/http/rest
	cp api/v1/openapi.json test/testdata/released/openapi.json
	$(MAKE) record-logs
	MUSTER_FREEZE=1 $(WITH_BIN) $(GO) test -count=1 -run '^(TestResponses_AreThoseOfTheRelease|TestRecord|TestRecordCluster)$$' ./health ./test/e2e/released
	git rev-parse HEAD > test/testdata/released/version-$$(sed -n 's/^version //p' test/testdata/released/formats.txt)/commit

clean:
	rm -rf $(BIN) $(BIN)-faults $(DIST) $(COVER_DIR)
