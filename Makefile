# make build       the programs and the links of the commands, in bin/
# make install    copies them, with services for systemd, to PREFIX (/usr/local) below DESTDIR
# make demo        builds, starts a cluster, runs the examples on it, stops it
# make test        vet and all tests that need no more than Go and a C compiler
# make test-full   those, the slow ones and the race detector; as root it installs the Debian packages they need
# make conformance the black-box suite, as root, on a cluster of its own
# make bench       measures a cluster of three controllers and four nodes
# make bench-packages  the benchmarks of the packages
# make chaos-selftest  faults planted in the programs, which the attacks of test/chaos must find; minutes
# make lint        formatting, vet, generated files
# make generate    the generated files

BIN     ?= bin
GO      ?= go
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)
LDFLAGS := -s -w -X main.version=$(VERSION)
CONFORMANCE_DIR ?= ../shared/conformance
# Real workloads, for make test-full (test/baselines/table_test.go).
TRACES ?= $(wildcard $(abspath ../shared/traces))

# Programs and tests are compiled alike, with cgo or without: the tests use the resolver that the
# static programs have, and each package is compiled once for both.
TAGS := netgo,osusergo
export GOFLAGS += -trimpath -tags=$(TAGS)

# The header of NVIDIA's library marks functions as deprecated that its Go package wraps.
export CGO_CFLAGS ?= -O2 -g -Wno-deprecated-declarations

# The tag by which muster-pmix is built: only where a C compiler and libpmix-dev are.
PMIX = $(shell command -v "$${CC:-cc}" >/dev/null && pkg-config --exists pmix 2>/dev/null && echo pmix)

# vet reads its C parts where the build cache first saw them, and with -trimpath that may be a checkout which is gone.
VET_PMIX = $(if $(PMIX),$(GO) vet -trimpath=false -tags '$(TAGS)$(comma)pmix' ./cmd/muster-pmix)
comma := ,

# Every command that Slurm has; only those that muster-cmds knows get a link.
COMMANDS := sacct sacctmgr salloc sattach sbatch sbcast scancel scontrol scrontab \
            sdiag seff sinfo sprio squeue sreport sshare srun sstat strigger swait

PREFIX ?= /usr/local

.PHONY: chaos-selftest build install demo test test-full test-packages conformance lint generate bench bench-packages clean

build:
	@mkdir -p $(BIN)
	CGO_ENABLED=0 $(GO) build -ldflags '$(LDFLAGS)' -o $(BIN)/ ./cmd/muster ./cmd/musterd ./cmd/muster-shepherd
	CGO_ENABLED=0 $(GO) build -ldflags '$(LDFLAGS)' -o $(BIN)/muster-cmds ./cmd/slurm
	@if command -v "$${CC:-cc}" >/dev/null; then \
		echo CGO_ENABLED=1 $(GO) build -o $(BIN)/ ./cmd/muster-nvml; \
		CGO_ENABLED=1 $(GO) build -ldflags '$(LDFLAGS)' -o $(BIN)/ ./cmd/muster-nvml; \
	else echo "muster-nvml, which knows NVIDIA's GPUs, is left out: there is no C compiler"; fi
	@if [ -n "$(PMIX)" ]; then \
		echo CGO_ENABLED=1 $(GO) build -tags pmix -o $(BIN)/ ./cmd/muster-pmix; \
		CGO_ENABLED=1 $(GO) build -tags $(TAGS),pmix -ldflags '$(LDFLAGS)' -o $(BIN)/ ./cmd/muster-pmix; \
	else rm -f $(BIN)/muster-pmix; echo "muster-pmix, for srun --mpi=pmix, is left out: there is no C compiler, pkg-config or libpmix-dev"; fi
	@for c in $(COMMANDS); do \
		rm -f $(BIN)/$$c; \
		if $(BIN)/muster-cmds $$c --version >/dev/null 2>&1; then ln -s muster-cmds $(BIN)/$$c; fi; \
	done

# The old programs are replaced, not written over: they may run.
install:
	@test -x $(BIN)/musterd || { echo "there is nothing in $(BIN) yet: run make build first, as an ordinary user" >&2; exit 1; }
	install -d $(DESTDIR)$(PREFIX)/bin $(DESTDIR)$(PREFIX)/lib/systemd/system
	@for f in $(BIN)/*; do \
		if [ -L $$f ]; then ln -sfn muster-cmds $(DESTDIR)$(PREFIX)/bin/$${f##*/}; \
		else install $$f $(DESTDIR)$(PREFIX)/bin/ || exit 1; fi; \
	done
	@for f in docs/systemd/*.service; do \
		sed 's,/usr/local/bin,$(PREFIX)/bin,' $$f > $(DESTDIR)$(PREFIX)/lib/systemd/system/$${f##*/} || exit 1; \
	done

demo: build
	BIN="$(abspath $(BIN))" examples/demo.sh

test: build
	$(GO) vet ./...
	$(VET_PMIX)
	MUSTER_BIN="$(abspath $(BIN))" $(GO) run ./test/summary -vet=off -tags '$(TAGS),$(PMIX)' -timeout 10m ./...

test-full: test-packages
	$(MAKE) build
	$(GO) vet -tags '$(TAGS),full,record' ./...
	$(VET_PMIX)
	MUSTER_BIN="$(abspath $(BIN))" MUSTER_FULL=1 MUSTER_TRACES=$(TRACES) SURVIVE_JOBS=10000 $(GO) run ./test/summary -vet=off -tags '$(TAGS),full,$(PMIX)' -timeout 60m ./...
	$(GO) run ./test/summary -vet=off -race -short -timeout 60m ./accounting/... ./api/... ./conf ./ctld/... ./gres ./internal/... ./job ./noded/... ./partition/... ./sched/... ./state

test-packages:
	@test/packages.sh

conformance: build
	BIN="$(abspath $(BIN))" CONFORMANCE_DIR="$(abspath $(CONFORMANCE_DIR))" test/conformance/run.sh

bench: build
	BIN="$(abspath $(BIN))" GO=$(GO) test/bench/run.sh $(BENCH_FLAGS)

bench-packages:
	$(GO) test -run '^$$' -bench . -benchmem ./...

lint:
	@out=$$(gofmt -l $$(git ls-files '*.go')); if [ -n "$$out" ]; then echo "not formatted (run gofmt -w):"; echo "$$out"; exit 1; fi
	$(GO) vet ./...
	$(GO) test -run '^(TestReference|TestCompatibility|TestRecordedLogsGiveTheirHash)$$' ./conf ./cmd/slurm ./state

chaos-selftest: build
	MUSTER_BIN="$(abspath $(BIN))" $(GO) test -tags $(TAGS),full -v -count=1 -timeout 60m -run 'Planted|NormalBuilds' ./test/chaos

# The protobuf code needs protoc (27 or later), protoc-gen-go and protoc-gen-go-grpc.
generate:
	MUSTER_GENERATE=1 $(GO) test -count=1 -run '^(TestReference|TestCompatibility|TestRecordedLogsGiveTheirHash)$$' ./conf ./cmd/slurm ./state
	@if command -v protoc >/dev/null; then \
		protoc --go_out=. --go_opt=paths=source_relative --go-grpc_out=. --go-grpc_opt=paths=source_relative api/pb/muster.proto; \
	else echo "protoc is not installed: api/pb is left as it is"; fi

clean:
	rm -rf $(BIN)
