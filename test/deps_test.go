package test

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

const module = "muster/"

// importRule lists the packages of this module that a package may import. It also applies to
// subpackages without a rule of their own. Every package may import internal/..., and a
// package that may import job may also import health.
type importRule struct {
	pkg     string
	allowed string // space-separated; "name/..." includes subpackages
	reason  string
}

// importRules returns the allowed imports within the module. docs/internals/packages.md describes the packages.
func importRules() []importRule {
	const controller = "state sched sched/... accounting accounting/... partition/... job gres conf conf/jobsubmit api api/..."
	return []importRule{
		{"accounting", "job partition/... gres", "accounting rules must not depend on Raft or daemons"},
		{"accounting/auditfields", "accounting job partition/...", "audit fields depend only on the records they describe"},
		{"accounting/jobcomp", "job", "completion records depend only on jobs"},
		{"accounting/ledger", "accounting accounting/rollup job", "the ledger only stores records"},
		{"accounting/rollup", "accounting job", "rollups are computed in memory"},
		{"api", "job gres", "the protocol must not depend on its handlers"},
		{"api/eventformat", "api/slurm job", "events are rendered without I/O"},
		{"api/v1", "api api/... job gres event accounting", "documents are built without I/O"},
		{"api/identity", "", "certificates and roles depend on nothing else"},
		{"api/pb", "", "it is generated code"},
		{"api/rpc", "api api/pb api/identity", "it only dials and serves gRPC"},
		{"api/slurm", "api api/slurm/... job gres", "Slurm's formats do no I/O"},
		{"api/why", "api job", "explanations are worded without I/O"},
		{"cmd/muster", "cmd/muster/... hostcheck api api/... job partition/... conf conf/jobsubmit conf/migrate sched/sim sched/sim/... sched/cyclelog gres gres/topo gres/gpumon ctld/recovery accounting ctld/handler/accounts", "the admin tool runs the daemons as separate programs"},
		{"cmd/muster-container", "noded/cache noded/cache/... noded/container noded/container/... noded/shepherd", "it runs as the job's user and links no daemon code"},
		{"cmd/muster-nvml", "gres/gpumon", "it only queries NVML"},
		{"cmd/muster-pmix", "api", "it only translates between PMIx and noded"},
		{"cmd/muster-shepherd", "noded/shepherd noded/joboutput/fileread noded/pmi noded/progress/filewatch noded/x11proxy", "the shepherd outlives noded and must stay small"},
		{"cmd/musterd", "ctld ctld/... noded noded/... api api/... conf job", "main only wires the daemons together"},
		{"cmd/slurm", "cmd/slurm/... api api/slurm/... job", "the commands must start in milliseconds and so link no daemon code"},
		{"cmd/slurm/cli", "api api/slurm/... job", "shared command code must not depend on a specific command"},
		{"conf", "conf/jobsubmit job gres partition/... accounting", "cluster.toml is parsed without daemons"},
		{"conf/jobsubmit", "", "the job submit script sees only its input"},
		{"conf/migrate", "conf conf/slurmconf api/slurm/... gres job partition", "the importer only generates cluster.toml"},
		{"conf/slurmconf", "api/slurm", "it describes Slurm and knows nothing of Muster"},
		{"ctld", "ctld/... hostcheck " + controller, "the controller must not depend on node code"},
		{"ctld/authz", "ctld/service ctld/store state api api/identity job", "authorization runs before any handler"},
		{"ctld/backup", "ctld/history ctld/store state api job", "a backup only reads the store and the ledger"},
		{"ctld/diagnoses", "sched api/pb job", "the cache holds scheduler output and does not read the state"},
		{"ctld/divergence", "ctld/peers ctld/store state api/pb", "divergence is detected from hashes alone"},
		{"ctld/flowcontrol", "api", "flow control does not depend on the content of a request"},
		{"ctld/forecast", "ctld/service sched sched/explain sched/feed sched/predict sched/view state job", "forecasts never change the state"},
		{"ctld/handler", "ctld/service state api api/slurm/... job", "handlers use the controller only through ctld/service"},
		{"ctld/handler/accounts", "ctld/service ctld/handler/dumpfile state api api/slurm/... accounting partition/... job", "handlers use the controller only through ctld/service"},
		{"ctld/handler/admin", "conf ctld/service state api api/identity api/slurm/... accounting job partition", "handlers use the controller only through ctld/service"},
		{"ctld/handler/admit", "ctld/service state api api/slurm/... partition/... accounting job gres conf/jobsubmit", "handlers use the controller only through ctld/service"},
		{"ctld/handler/config", "ctld/service state api api/slurm/... partition/... job conf", "handlers use the controller only through ctld/service"},
		{"ctld/handler/dumpfile", "api/slurm/... accounting", "the dump format depends only on accounting records"},
		{"ctld/handler/gantt", "ctld/service state api api/v1 accounting partition job gres", "a chart is built from a snapshot alone"},
		{"ctld/handler/healthtest", "ctld/service ctld/testjob state api partition job", "handlers use the controller only through ctld/service"},
		{"ctld/handler/events", "ctld/service ctld/flowcontrol state api job", "handlers use the controller only through ctld/service, and yield their CPU slot while they wait"},
		{"ctld/handler/hosts", "ctld/service ctld/flowcontrol hostcheck state api partition", "handlers use the controller only through ctld/service, and yield their CPU slot while they wait"},
		{"ctld/handler/jobs", "ctld/service state api api/slurm/... accounting job", "handlers use the controller only through ctld/service"},
		{"ctld/handler/nodecache", "ctld/service state api", "handlers use the controller only through ctld/service"},
		{"ctld/handler/nodes", "ctld/service conf state api api/slurm/... partition/... job gres", "handlers use the controller only through ctld/service"},
		{"ctld/handler/query", "ctld/service ctld/handler/dumpfile state sched sched/view sched/demand sched/explain sched/priority sched/quota api api/slurm/... accounting accounting/rollup partition/... job gres", "handlers use the controller only through ctld/service"},
		{"ctld/handler/reliability", "ctld/service state api api/slurm/... accounting job", "handlers use the controller only through ctld/service"},
		{"ctld/handler/reservations", "ctld/service ctld/reservation state api api/slurm/... partition/... job gres", "handlers use the controller only through ctld/service"},
		{"ctld/handler/steps", "ctld/service ctld/flowcontrol state api api/slurm/... partition/... job gres", "handlers use the controller only through ctld/service, and yield their CPU slot while they wait"},
		{"ctld/handler/views", "ctld/service ctld/flowcontrol ctld/handler/gantt ctld/handler/events ctld/handler/query ctld/handler/reliability state sched sched/... api api/... accounting accounting/... partition/... job gres event", "handlers use the controller only through ctld/service, and yield their CPU slot while they wait"},
		{"ctld/gateway", "ctld/flowcontrol api", "HTTP handlers reach the cluster only through RPCs"},
		{"ctld/httpauth", "ctld/gateway ctld/service state api api/v1 job partition", "authentication does not depend on the APIs"},
		{"ctld/rest", "ctld/flowcontrol ctld/gateway ctld/rest ctld/rest/... api api/... job gres event", "HTTP handlers reach the cluster only through RPCs"},
		{"ctld/history", "ctld/service state api api/pb accounting accounting/... job partition/...", "the job history must not depend on its readers"},
		{"ctld/join", "ctld/service api api/identity job", "the leader's handler validates join requests"},
		{"ctld/leader", "ctld/service state job", "the leader's loops must not depend on the handlers"},
		{"ctld/leader/dispatch", "ctld/nodeconn ctld/leader/prolog conf state api api/pb job partition/... gres", "the dispatcher only reconciles nodes with the state"},
		{"ctld/leader/hang", "state api/pb job partition", "hang detection reaches nodes only through the dispatcher"},
		{"ctld/leader/healthtest", "ctld/testjob state sched partition job", "health tests are submitted like other jobs, and left to the scheduler"},
		{"ctld/leader/healthcheck", "state api/pb job partition", "health checks are scheduled from the state alone"},
		{"ctld/leader/liveness", "state job partition/...", "liveness depends only on heartbeats and the state"},
		{"ctld/leader/mail", "state api/slurm/... job partition/...", "mail is generated from the state alone"},
		{"ctld/leader/notify", "state partition job", "notifications are generated from the state alone"},
		{"ctld/leader/periodic", "ctld/service ctld/reservation state sched/priority api/slurm/... job partition/... accounting", "periodic tasks only read the state and propose commands"},
		{"ctld/leader/power", "ctld/leader/prolog state sched/wake job partition", "power saving only reads the state, proposes commands and runs the site's programs"},
		{"ctld/leader/preflight", "state api/pb job partition", "preflight checks reach nodes only through the dispatcher"},
		{"ctld/leader/prolog", "state api api/slurm/... job", "prologs and epilogs see only the job's record"},
		{"ctld/leader/repair", "state api/pb job partition", "the state machine decides on repairs, and this loop only runs them"},
		{"ctld/leader/straggler", "ctld/leader/straggler/pace sched/feed sched/replace state api job partition", "straggler detection reads only heartbeats and the state"},
		{"ctld/leader/straggler/pace", "api job", "nodes are compared by their samples alone"},
		{"ctld/leader/schedule", "sched sched/view sched/wake sched/feed sched/replace sched/cyclelog ctld/reservation state partition job", "the scheduling loop only connects the state, the scheduler and reservations"},
		{"ctld/loadhistory", "api/v1", "it only stores samples"},
		{"ctld/metrics", "ctld/service ctld/store ctld/history ctld/handler/query sched state api accounting health job gres partition", "metrics only observe the controller"},
		{"ctld/nodeconn", "api api/pb api/rpc api/identity", "node streams do not depend on the state, the handlers or the leader's loops"},
		{"ctld/peers", "ctld/service ctld/store conf api api/pb api/rpc api/identity job", "controller connections do not depend on the handlers or the leader's loops"},
		{"ctld/recovery", "ctld/store conf api api/identity state accounting/ledger job", "recovery works offline, on the files of stopped controllers"},
		{"ctld/reservation", "state partition/... job gres", "node selection is shared by the handler and the leader and depends only on a snapshot"},
		{"ctld/revocation", "job state api/pb api/rpc api/identity", "revocations are only copied from the state to hosts"},
		{"ctld/service", "ctld/flowcontrol state sched sched/explain sched/feed sched/priority api api/pb api/v1 api/slurm/... job partition/... accounting accounting/rollup conf/jobsubmit", "it defines the interface between the controller and its handlers"},
		{"ctld/store", "ctld/store/wal state api job partition/...", "the store replicates commands without interpreting requests"},
		{"ctld/store/wal", "", "the write-ahead log treats entries as opaque"},
		{"ctld/submitfilter", "conf/jobsubmit partition", "the cache needs only the script's source"},
		{"ctld/testjob", "state accounting partition job", "test jobs are built by the handler and the leader from a snapshot"},
		{"ctld/web", "ctld/flowcontrol ctld/gateway ctld/httpauth ctld/rest ctld/rest/... ctld/web/ui ctld/metrics ctld/service ctld/store ctld/history state api api/identity job partition", "changes reach the cluster only through RPCs"},
		{"event", "job", "events describe changes without depending on the state"},
		{"gres", "", "devices must not depend on jobs"},
		{"gres/topo", "gres gres/gpumon", "topologies are parsed without daemons"},
		{"hostcheck", "api api/identity", "controllers, nodes and muster doctor run the same checks"},
		{"health", "job", "the health model is shared by nodes, controllers and the simulator"},
		{"internal", "", "internal packages must not depend on the domain"},
		{"job", "gres", "the job model must not depend on storage or RPCs"},
		{"noded", "noded/... hostcheck api api/... job gres gres/... conf", "nodes must not depend on the replicated state or the scheduler"},
		{"noded/agent", "api api/... job", "the agent forwards requests without interpreting them"},
		{"noded/bind", "api/slurm/...", "CPU binding is a pure computation"},
		{"noded/cache", "noded/cache", "the cache treats its entries as opaque"},
		{"noded/container", "noded/cache noded/container noded/container/... api job", "containers are built by the job's user, outside noded"},
		{"noded/checks", "noded/checks/... noded/telemetry gres/gpumon job", "health checks do not depend on how jobs run"},
		{"noded/container/sandbox", "noded/cache noded/container noded/container/cdi noded/container/image noded/shepherd api job", "containers are built by the job's user, outside noded"},
		{"noded/diagnostics", "api/pb", "process states are read from the kernel alone"},
		{"noded/energy", "", "energy counters do not depend on jobs"},
		{"noded/exporter", "api job gres/gpumon noded/cache noded/telemetry", "metrics only present readings"},
		{"noded/healthcheck", "job", "site checks do not depend on jobs or probes"},
		{"noded/hook", "api/pb job noded/hook noded/shepherd", "the interface of launch hooks names no implementation"},
		{"noded/hook/containerize", "api/pb job noded/cache noded/container noded/hook noded/inventory noded/shepherd", "root never links the code that parses images"},
		{"noded/hook/staging", "api/pb noded/cache noded/cgroup noded/container noded/hook noded/journal noded/shepherd", "launch hooks do not depend on each other"},
		{"noded/inventory", "api/pb api/slurm/... gres gres/... conf", "hardware detection does not depend on jobs"},
		{"noded/joboutput", "api/pb noded/joboutput/fileread noded/shepherd", "output is read without the event loop"},
		{"noded/joboutput/fileread", "", "the helper runs as a user and knows nothing about jobs"},
		{"noded/jobusage", "api api/pb job noded/shepherd noded/telemetry", "usage is computed from samples alone"},
		{"noded/journal", "api/pb", "the journal only stores records"},
		{"noded/pmi", "", "the PMI protocol is independent of Muster"},
		{"noded/preflight", "noded/healthcheck job", "the preflight check reads only what other packages have measured"},
		{"noded/procs", "noded/cgroup noded/shepherd job", "process tracking depends only on the kernel"},
		{"noded/progress", "noded/progress/filewatch noded/shepherd", "signs of progress are observed without the event loop"},
		{"noded/progress/filewatch", "", "the helper runs as the job's user and knows nothing about jobs"},
		{"noded/shepherd", "", "the shepherd runs as root for the life of all jobs and must stay small"},
		{"noded/steps", "api api/pb api/rpc api/slurm/... job gres noded/bind noded/cgroup noded/hook noded/inventory noded/jobusage noded/pmi noded/procs noded/progress noded/shepherd noded/x11proxy", "steps use noded only through the steps.Node interface"},
		{"noded/telemetry", "gres gres/... api api/pb job noded/inventory", "samples do not depend on health checks"},
		{"noded/x11proxy", "", "the proxy runs as the job's user and knows nothing about jobs"},
		{"partition", "job gres partition", "the cluster model must not depend on the state or daemons"},
		{"sched", "sched/view sched/replace sched/queue sched/profile sched/fit sched/explain sched/limits sched/quota job partition/... accounting", "the scheduler is a pure function of its view"},
		{"sched/cyclelog", "sched sched/feed state job", "recorded cycles must replay without daemons"},
		{"sched/demand", "job gres partition/...", "demand estimates do not depend on scheduling decisions"},
		{"sched/explain", "sched/view sched/fit sched/limits sched/quota job gres partition/... accounting", "explanations only read the result of a cycle"},
		{"sched/fit", "sched/view sched/profile sched/demand job gres partition/... accounting", "placement does not depend on the queue order or on limits"},
		{"sched/profile", "sched/view sched/limits job partition/...", "the availability profile only counts resources"},
		{"sched/queue", "sched/view sched/priority job partition/... accounting", "the queue order does not depend on free resources"},
		{"sched/replace", "sched/view sched/fit job partition/...", "replacements do not depend on the queue"},
		{"sched/wake", "sched/view state job partition/...", "power saving reads the committed plan, and does not run the scheduler"},
		{"sched/view", "sched/limits sched/priority job gres partition/... accounting", "the scheduler's input does not depend on its decisions"},
		{"sched/feed", "sched sched/replace sched/view sched/limits sched/priority state job gres partition/... accounting", "the feed only converts between the state and the scheduler"},
		{"sched/internal/schedtest", "sched/view job gres partition/...", "the tests of all scheduler packages must be able to import it"},
		{"sched/limits", "job accounting", "limits do not depend on placement"},
		{"sched/predict", "sched sched/queue sched/view job", "predictions only ask the scheduler about a modified view"},
		{"sched/priority", "job gres partition/... accounting", "priorities do not depend on free resources"},
		{"sched/quota", "accounting job", "guarantees do not depend on placement"},
		{"sched/sim", "sched/sim/... sched sched/view sched/predict sched/priority sched/feed sched/cyclelog state job gres partition/... accounting", "the simulator runs without daemons"},
		{"state", "job gres partition/... accounting accounting/auditfields", "the state machine must not depend on daemons, the network or storage"},
		{"test", "...", "tests may import anything"},
	}
}

// thirdPartyRules maps each third-party module to the packages that may import it.
func thirdPartyRules() map[string]string {
	return map[string]string{
		"google.golang.org/grpc":                  "api/pb api/rpc ctld/... noded/... cmd/musterd test/livebench",
		"google.golang.org/protobuf":              "api/pb api/rpc ctld/... noded/...",
		"github.com/danielgtaylor/huma":           "ctld/rest ctld/rest/...",
		"github.com/evanw/esbuild":                "ctld/web/ui/build",
		"github.com/coreos/go-oidc":               "ctld/httpauth test/rest",
		"golang.org/x/oauth2":                     "ctld/httpauth test/rest",
		"github.com/getkin/kin-openapi":           "test/...",
		"github.com/yuin/goldmark":                "test/docs",
		"github.com/chromedp":                     "test/...",
		"github.com/hashicorp/raft":               "ctld ctld/peers ctld/store/...",
		"github.com/hashicorp/raft-boltdb":        "ctld/store/...",
		"github.com/hashicorp/go-hclog":           "ctld ctld/store",
		"go.starlark.net":                         "conf/jobsubmit",
		"go.etcd.io/bbolt":                        "ctld/store accounting/ledger internal/boltfile",
		"github.com/BurntSushi/toml":              "conf test/docs",
		"go.yaml.in/yaml":                         "conf/migrate",
		"github.com/urfave/cli":                   "cmd/muster/... cmd/musterd internal/manpage/climan test/baselines",
		"github.com/golang-jwt/jwt":               "api/identity",
		"github.com/NVIDIA/go-nvml":               "cmd/muster-nvml",
		"golang.org/x/sys":                        "noded/... internal/... hostcheck cmd/muster/... cmd/musterd ctld/flowcontrol ctld/leader/schedule test/vm/init test/requestfuzz/flood",
		"golang.org/x/net":                        "test/requestfuzz/flood",
		"golang.org/x/sync":                       "api/rpc noded/agent noded/container/image test/hosts test/packaging",
		"github.com/prometheus/client_golang":     "ctld/... noded/exporter",
		"github.com/prometheus/procfs":            "noded/... test/livebench test/requestfuzz/flood",
		"github.com/prometheus/client_model":      "ctld/metrics noded/exporter",
		"github.com/prometheus/common":            "ctld/metrics",
		"github.com/opencontainers/cgroups":       "noded/cgroup",
		"github.com/google/go-containerregistry":  "noded/container/image/... test/...",
		"tags.cncf.io/container-device-interface": "noded/container/cdi",
		"github.com/cyphar/filepath-securejoin":   "noded/container/...",
		"github.com/opencontainers/runtime-spec":  "noded/container/...",
		"github.com/moby/sys/mountinfo":           "noded/checks noded/container/...",
		"github.com/moby/sys/userns":              "noded/cgroup noded/container/...",
		"github.com/tidwall/btree":                "state sched sched/feed internal/...",
		"github.com/klauspost/compress":           "sched/sim/trace sched/cyclelog accounting/ledger ctld/store ctld/web noded/container/image/... test/images",
		"golang.org/x/time":                       "internal/httpserver ctld/flowcontrol ctld/handler/admin ctld/httpauth ctld/leader/dispatch ctld/leader/power",
		"golang.org/x/tools":                      "test internal/wire/wiregen",
		"github.com/hanwen/go-fuse":               "test/faultfs",
		"github.com/anishathalye/porcupine":       "test/chaos",
		"pgregory.net/rapid":                      "sched/internal/schedtest",
		"github.com/rogpeppe/go-internal":         "test/scripts",
	}
}

// within reports whether pkg matches a pattern list such as "job ctld/...".
func within(list, pkg string) bool {
	for _, item := range strings.Fields(list) {
		tree, all := strings.CutSuffix(item, "...")
		tree = strings.TrimSuffix(tree, "/")
		if pkg == item || all && (tree == "" || pkg == tree || strings.HasPrefix(pkg, tree+"/")) {
			return true
		}
	}
	return false
}

// ruleFor returns the most specific rule that covers a package.
func ruleFor(pkg string) (importRule, bool) {
	var best importRule
	for _, r := range importRules() {
		if within(r.pkg+"/...", pkg) && len(r.pkg) > len(best.pkg) {
			best = r
		}
	}
	return best, best.pkg != ""
}

// checkImport returns why pkg may not import the other package, or "" if it may.
func checkImport(pkg, imported string) string {
	if ours, ok := strings.CutPrefix(imported, module); ok {
		r, known := ruleFor(pkg)
		if !known {
			return "package " + pkg + " has no import rule; add it to docs/internals/packages.md and test/deps_test.go"
		}
		if within("internal/... "+r.allowed, ours) || (ours == "health" || ours == "event") && within(r.allowed, "job") {
			return ""
		}
		return pkg + " imports " + ours + ", but " + r.reason
	}
	if !strings.Contains(strings.SplitN(imported, "/", 2)[0], ".") {
		return "" // standard library
	}
	for mod, allowed := range thirdPartyRules() {
		rest, ok := strings.CutPrefix(imported, mod)
		if ok && (rest == "" || rest[0] == '/') {
			if within(allowed, pkg) {
				return ""
			}
			return pkg + " imports " + imported + ", which is restricted to: " + allowed
		}
	}
	return pkg + " imports " + imported + ", which is not in docs/internals/dependencies.md and test/deps_test.go"
}

func load(t *testing.T, mode packages.LoadMode, patterns ...string) []*packages.Package {
	t.Helper()
	pkgs, err := packages.Load(&packages.Config{Mode: mode, Dir: ".."}, patterns...)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range pkgs {
		for _, e := range p.Errors {
			t.Errorf("%s: %v", p.PkgPath, e)
		}
	}
	if t.Failed() {
		t.FailNow()
	}
	return pkgs
}

func TestImports(t *testing.T) {
	pkgs := load(t, packages.NeedName|packages.NeedImports|packages.NeedFiles, "./...")
	if len(pkgs) < 10 {
		t.Fatalf("only %d packages were found", len(pkgs))
	}
	for _, p := range pkgs {
		for imported := range p.Imports {
			if c := checkImport(strings.TrimPrefix(p.PkgPath, module), imported); c != "" {
				t.Error(c)
			}
		}
	}
}

func TestImports_DetectsViolations(t *testing.T) {
	for _, c := range []struct {
		pkg, imported string
		allowed       bool
	}{
		{"job", "muster/gres", true},
		{"job", "muster/internal/wire", true},
		{"job", "muster/state", false},
		{"gres", "muster/job", false},
		{"state", "muster/sched", false},
		{"state", "muster/accounting/ledger", false},
		{"state", "github.com/hashicorp/raft", false},
		{"sched", "muster/state", false},
		{"sched/feed", "muster/state", true},
		{"noded", "muster/state", false},
		{"noded/cgroup", "muster/noded", true},
		{"noded/cgroup", "muster/sched", false},
		{"noded/shepherd", "muster/job", false},
		{"ctld/handler/query", "muster/ctld/store", false},
		{"ctld", "muster/noded", false},
		{"ctld/handler/new", "muster/ctld/leader/dispatch", false},
		{"ctld/leader/new", "muster/ctld/handler/query", false},
		{"ctld/nodeconn", "muster/ctld/leader/dispatch", false},
		{"cmd/slurm", "google.golang.org/grpc", false},
		{"cmd/slurm", "muster/conf", false},
		{"cmd/slurm", "muster/api/slurm/format", true},
		{"stray", "muster/job", false},
		{"job", "github.com/unknown/thing", false},
		{"ctld/store", "github.com/hashicorp/raft-boltdb/v2", true},
		{"ctld/handler/query", "github.com/hashicorp/raft-boltdb/v2", false},
	} {
		if got := checkImport(c.pkg, c.imported); (got == "") != c.allowed {
			t.Errorf("%s importing %s: got %q", c.pkg, c.imported, got)
		}
	}
}

// Every package with an import rule is described in the documentation.
func TestPackagesAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../docs/internals/packages.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range importRules() {
		top, _, _ := strings.Cut(r.pkg, "/")
		if !strings.Contains(string(page), "| `"+r.pkg+"`") && !strings.Contains(string(page), "`"+top+"/*`") && r.pkg != "test" {
			t.Errorf("docs/internals/packages.md has no row for %s", r.pkg)
		}
	}
}

// The commands must not link packages with slow initialization, even indirectly.
func TestCommandsAvoidHeavyImports(t *testing.T) {
	pkgs := load(t, packages.NeedName|packages.NeedImports|packages.NeedDeps, "./cmd/slurm")
	seen := 0
	packages.Visit(pkgs, func(p *packages.Package) bool {
		seen++
		for _, heavy := range []string{"google.golang.org/...", "net/http/...", "github.com/...", "crypto/tls/...", "time/tzdata"} {
			if within(heavy, p.PkgPath) {
				t.Errorf("cmd/slurm depends on %s", p.PkgPath)
			}
		}
		return true
	}, nil)
	if seen < 10 {
		t.Errorf("only %d packages were seen", seen)
	}
}

// Every module that the code or its tests import is listed in the documentation, and vice versa.
func TestDependenciesAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../docs/internals/dependencies.md")
	if err != nil {
		t.Fatal(err)
	}
	for mod := range thirdPartyRules() {
		if !strings.Contains(string(page), "| `"+mod) {
			t.Errorf("docs/internals/dependencies.md lacks %s, which test/deps_test.go allows", mod)
		}
	}
	pkgs, err := packages.Load(&packages.Config{Mode: packages.NeedName | packages.NeedImports | packages.NeedModule, Dir: "..", Tests: true}, "./...")
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for _, p := range pkgs {
		for _, imported := range p.Imports {
			if m := imported.Module; m != nil && !m.Main && !seen[m.Path] {
				seen[m.Path] = true
				if !strings.Contains(string(page), "| `"+m.Path+"` |") {
					t.Errorf("docs/internals/dependencies.md lacks %s, which %s imports", m.Path, p.PkgPath)
				}
			}
		}
	}
	for _, line := range strings.Split(string(page), "\n") {
		mod, _, row := strings.Cut(strings.TrimPrefix(line, "| `"), "` |")
		if row && strings.HasPrefix(line, "| `") && !seen[mod] {
			t.Errorf("docs/internals/dependencies.md has %s, which nothing imports", mod)
		}
	}
	if len(seen) < 5 {
		t.Errorf("only %d modules were seen", len(seen))
	}
}
