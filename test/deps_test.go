package test

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"muster/test/framework/checkout"
)

const module = "muster/"

// importRule lists the packages of this module that some packages may import, besides internal/....
// Both lists are space-separated patterns, in which "name/..." includes subpackages.
type importRule struct {
	packages string
	allowed  string
	reason   string
}

// importRules returns the order of the layers. A package must satisfy every rule that covers it, and
// at least one rule must cover it.
func importRules() []importRule {
	const (
		base     = "job/... gres health event"
		model    = base + " partition/... accounting conf/settings"
		formats  = "slurm slurm/acctfilter slurm/dataparser slurm/dumpfile slurm/env slurm/field slurm/format slurm/message slurm/opt slurm/sacctfile slurm/sbatch"
		protocol = model + " api/... " + formats
		control  = protocol + " accounting/... conf/... state/... sched/..."
	)
	return []importRule{
		{"internal/...", "", "internal packages know nothing of the domain"},
		{"examples/health", "", "it only embeds scripts"},
		{"gres/...", "gres/...", "devices do not depend on jobs"},
		{"job/... health/... event/...", base, "the job model does not depend on the cluster, storage or RPCs"},
		{"partition/... conf/settings accounting/...", model + " accounting/...", "the cluster model does not depend on the state or daemons"},
		{"slurm/field", base, "the state machine audits the declared fields"},
		{"state", model + " state/auditfields", "the state machine does not depend on daemons, the network or storage"},
		{"state/auditfields", model + " slurm/field", "audit records are rendered from the model alone"},
		{"agent/hostcheck", protocol + " gres/topo", "hosts are checked without daemons"},
		{"api/... agent " + formats, protocol, "the protocol does not depend on its handlers"},
		{"conf/...", model + " conf/... " + formats, "the configuration is parsed without daemons"},
		{"slurm/migrate slurm/slurmconf", model + " conf/... slurm/slurmconf " + formats, "Slurm's configuration is converted without daemons"},
		{"slurm/submitfilter", protocol + " state", "the admin tool runs job_submit.lua without a controller"},
		{"sched/...", model + " sched/... state", "the scheduler runs without daemons"},
		{"sched sched/view sched/queue sched/fit sched/profile sched/limits sched/quota sched/priority sched/demand sched/explain sched/cycle sched/preempt sched/reshape sched/probe sched/predict",
			model + " sched/...", "the scheduler is a pure function of its view, which sched/feed builds from the state"},

		{"ctld/...", control + " ctld/... slurm/submitfilter agent/hostcheck", "the controller does not depend on node code"},
		{"ctld/store ctld/store/wal", protocol + " state ctld/store/wal", "the store replicates commands without interpreting requests"},
		{"ctld/service ctld/flowcontrol", control + " ctld/flowcontrol ctld/nodes/nodecmd slurm/submitfilter", "the controller's foundation does not depend on what is built on it"},
		{"ctld/auth/...", control + " ctld/auth/... ctld/service ctld/store", "callers are identified without the handlers or HTTP"},
		{"ctld/handler/... ctld/read/readmodel", control + " ctld/handler/... ctld/service ctld/flowcontrol ctld/read/readmodel ctld/nodes/nodecmd ctld/leader/members ctld/leader/reservation ctld/leader/testjob slurm/submitfilter agent/hostcheck",
			"handlers use the controller only through ctld/service"},
		{"ctld/read/readmodel ctld/read/metrics", control + " ctld/read/readmodel ctld/service ctld/nodes/nodecmd ctld/history ctld/store", "records and metrics do not depend on the handlers"},
		{"ctld/leader/...", control + " ctld/leader/... ctld/service ctld/nodes/...", "the leader's tasks do not depend on the handlers or on Raft"},
		{"ctld/gateway", protocol, "the gateway is a process of its own, which reaches the cluster only through RPCs"},
		{"ctld/http/httprpc ctld/http/rest/...", protocol + " ctld/flowcontrol ctld/http/httprpc ctld/http/rest/...", "HTTP handlers reach the cluster only through RPCs"},

		{"noded/...", protocol + " noded/... agent conf examples/health gres/... agent/hostcheck", "nodes do not depend on the replicated state or the scheduler"},
		{"noded/shepherd noded/steps/pmi noded/steps/x11proxy noded/data/joboutput/fileread noded/telemetry/progress/filewatch", "",
			"the shepherd outlives noded, runs as root and must stay small"},
		{"cmd/muster-shepherd noded/shepherd/launcher", "noded/shepherd noded/shepherd/launcher noded/steps/pmi noded/steps/x11proxy noded/data/joboutput/fileread noded/telemetry/progress/filewatch",
			"the shepherd outlives noded, runs as root and must stay small"},

		{"cmd/muster-cmds cmd/slurm/...", "cmd/slurm/... api accounting partition conf/scriptfile " + formats + " " + base, "the commands must start in milliseconds and so link no daemon code"},
		{"cmd/muster/...", control + " cmd/muster/... gres/... agent/hostcheck ctld/store/restore ctld/handler/accounts noded/host/cgroup slurm/...", "the admin tool runs the daemons as separate programs"},
		{"cmd/muster-laptop/... api/laptop", "cmd/muster-laptop/... api/laptop", "the laptop's program is portable, and leaves all logic to the cluster's commands"},
		{"cmd/muster-user-helper cmd/muster-nvml cmd/muster-pmix", "api api/remote gres/gpumon health noded/health/selftest noded/data/cache/... noded/container/... noded/data/codeview noded/data/postmortem noded/shepherd noded/shepherd/launcher noded/steps/sshserver noded/data/transfer", "helper programs link no daemon code"},
		{"test/robustness/pilot/...", "test/robustness/pilot/... cmd/muster/dev/hardware", "the pilot uses and judges the product from outside"},
		{"cmd/musterd test/...", "...", ""},
	}
}

// thirdPartyRules maps each third-party module to the packages that may import it.
func thirdPartyRules() map[string]string {
	return map[string]string{
		"google.golang.org/grpc":                  "agent api/pb api/rpc ctld/... noded/... cmd/musterd test/bench/livebench",
		"google.golang.org/protobuf":              "api/pb api/rpc ctld/... noded/... test/framework/successor",
		"github.com/danielgtaylor/huma":           "ctld/http/rest ctld/http/rest/...",
		"github.com/evanw/esbuild":                "ctld/http/web/ui/build",
		"github.com/coreos/go-oidc":               "ctld/http/httpauth test/e2e/rest",
		"golang.org/x/oauth2":                     "ctld/http/httpauth test/e2e/rest",
		"github.com/getkin/kin-openapi":           "test/...",
		"github.com/yuin/goldmark":                "test/install/docs",
		"github.com/chromedp":                     "test/...",
		"github.com/hashicorp/raft":               "ctld ctld/store ctld/store/peers ctld/store/wal",
		"github.com/hashicorp/raft-boltdb":        "ctld/store ctld/store/wal",
		"github.com/hashicorp/go-hclog":           "ctld ctld/store",
		"go.etcd.io/bbolt":                        "ctld/store accounting/ledger internal/boltfile",
		"github.com/BurntSushi/toml":              "conf test/bench/growth test/install/docs test/install/kubernetes",
		"go.yaml.in/yaml":                         "slurm/migrate slurm/submitfilter test/install/kubernetes",
		"github.com/urfave/cli":                   "cmd/muster/... cmd/musterd internal/manpage/climan test/baselines",
		"github.com/golang-jwt/jwt":               "api/identity",
		"github.com/NVIDIA/go-nvml":               "cmd/muster-nvml",
		"golang.org/x/sys":                        "agent api/why noded/... internal/... agent/hostcheck cmd/muster/... cmd/muster-laptop/... cmd/musterd cmd/slurm/steps ctld/store ctld/leader/schedule test/framework/daemons test/framework/machines test/robustness/vm/init test/robustness/requestfuzz/flood",
		"golang.org/x/crypto":                     "api/laptop cmd/muster cmd/muster/tunnel cmd/muster/laptopserver cmd/muster-laptop/... noded/steps/sshserver internal/duplex internal/sshcommand",
		"golang.org/x/text":                       "internal/table internal/textfile internal/textfile/textfiletest",
		"golang.org/x/term":                       "api cmd/muster/setup cmd/muster/tunnel cmd/muster-laptop/... cmd/slurm/steps internal/stdio internal/table",
		"github.com/pkg/sftp":                     "noded/steps/sshserver",
		"github.com/creack/pty":                   "internal/sshcommand",
		"golang.org/x/net":                        "test/robustness/requestfuzz/flood",
		"golang.org/x/sync":                       "api/rpc agent cmd/muster/doctor noded/health/nodehealth noded/data/transfer noded/container/image test/framework/hosts test/framework/site test/install/packaging",
		"github.com/prometheus/client_golang":     "ctld/... noded/telemetry/exporter",
		"github.com/prometheus/procfs":            "noded/... cmd/muster/dev internal/luaproc test/bench/livebench test/robustness/requestfuzz/flood",
		"github.com/prometheus/client_model":      "ctld/read/metrics noded/telemetry/exporter",
		"github.com/prometheus/common":            "ctld/read/metrics",
		"github.com/google/nftables":              "internal/portfilter",
		"github.com/cilium/ebpf":                  "noded/host/cgroup",
		"github.com/opencontainers/cgroups":       "noded/host/cgroup",
		"github.com/google/go-containerregistry":  "noded/container/image/... test/...",
		"tags.cncf.io/container-device-interface": "noded/container/cdi",
		"github.com/cyphar/filepath-securejoin":   "noded/container/...",
		"github.com/opencontainers/runtime-spec":  "noded/container/...",
		"github.com/moby/sys/mountinfo":           "agent/hostcheck internal/hostsfile noded/health/checks noded/hook/scratch noded/host/cgroup noded/container/...",
		"github.com/moby/sys/userns":              "noded/host/cgroup noded/container/...",
		"github.com/tidwall/btree":                "state sched sched/feed internal/...",
		"github.com/klauspost/compress":           "sched/sim/trace sched/cyclelog ctld/store ctld/http/web noded/container/image/... test/framework/images",
		"golang.org/x/time":                       "internal/httpserver slurm/submitfilter ctld/flowcontrol ctld/handler/admin ctld/http/httpauth ctld/leader/dispatch ctld/leader/power",
		"golang.org/x/tools":                      "test internal/wire/wiregen",
		"github.com/hanwen/go-fuse":               "noded/data/codeview test/framework/faultfs",
		"github.com/anishathalye/porcupine":       "test/robustness/chaos",
		"github.com/google/go-cmp":                "test/...",
		"pgregory.net/rapid":                      "sched/internal/schedtest internal/textfile/textfiletest",
		"github.com/rogpeppe/go-internal":         "test/e2e/scripts",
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

// checkImport returns why pkg may not import the other package, or "" if it may.
func checkImport(pkg, imported string) string {
	if ours, ok := strings.CutPrefix(imported, module); ok {
		covered := false
		for _, r := range importRules() {
			if !within(r.packages, pkg) {
				continue
			}
			covered = true
			if !within("internal/... "+r.allowed, ours) {
				return pkg + " imports " + ours + ", but " + r.reason
			}
		}
		if !covered {
			return "package " + pkg + " belongs to no layer; add it to test/deps_test.go"
		}
		return ""
	}
	if imported == "encoding/gob" {
		return pkg + " imports encoding/gob, whose formats no tool guards across releases; use internal/wire"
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
	config := &packages.Config{Mode: mode}
	if mode&packages.NeedTypes == 0 { // types would need esbuild and the browser driver to be compiled
		config.BuildFlags = []string{"-tags=full"}
	}
	return loadWith(t, config, patterns...)
}

func loadWith(t *testing.T, config *packages.Config, patterns ...string) []*packages.Package {
	t.Helper()
	config.Dir = checkout.Root(t)
	pkgs, err := packages.Load(config, patterns...)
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
		{"accounting/new", "muster/slurm/field", false},
		{"health/new", "muster/api", false},
		{"health/new", "muster/job", true},
		{"state", "muster/sched", false},
		{"state", "muster/accounting/ledger", false},
		{"state", "github.com/hashicorp/raft", false},
		{"sched", "muster/state", false},
		{"sched/feed", "muster/state", true},
		{"noded", "muster/state", false},
		{"noded/host/cgroup", "muster/noded", true},
		{"noded/host/cgroup", "muster/sched", false},
		{"noded/shepherd", "muster/job", false},
		{"ctld/handler/query", "muster/ctld/store", false},
		{"ctld", "muster/noded", false},
		{"ctld/handler/new", "muster/ctld/leader/dispatch", false},
		{"ctld/leader/new", "muster/ctld/handler/query", false},
		{"ctld/http/rest", "muster/state", false},
		{"ctld/service", "muster/ctld/handler/query", false},
		{"ctld/auth/authz", "muster/ctld/http/httprpc", false},
		{"cmd/muster-cmds", "google.golang.org/grpc", false},
		{"cmd/muster-cmds", "muster/conf", false},
		{"cmd/muster-cmds", "muster/slurm/format", true},
		{"noded", "encoding/gob", false},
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

func TestPublicAPIImportsOnlyTheStandardLibrary(t *testing.T) {
	const mode = packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedModule
	packages.Visit(load(t, mode, "./api/client"), nil, func(p *packages.Package) {
		if p.Module != nil && !within("muster/api/client muster/api/v1", p.PkgPath) {
			t.Errorf("the public API depends on %s", p.PkgPath)
		}
	})
}

// Root never runs the code that parses images, which only muster-user-helper links.
func TestDaemonsDoNotLinkImageCode(t *testing.T) {
	pkgs := load(t, packages.NeedName|packages.NeedImports|packages.NeedDeps, "./cmd/musterd", "./cmd/muster-shepherd")
	packages.Visit(pkgs, func(p *packages.Package) bool {
		if within("muster/noded/container/image/... muster/noded/container/sandbox", p.PkgPath) {
			t.Errorf("a program that runs as root depends on %s", p.PkgPath)
		}
		return true
	}, nil)
}

// The daemon starts job processes only through the shepherd's protocol.
func TestDaemonDoesNotLinkTheLauncher(t *testing.T) {
	packages.Visit(load(t, packages.NeedName|packages.NeedImports|packages.NeedDeps, "./cmd/musterd"), nil, func(p *packages.Package) {
		if p.Imports["muster/noded/shepherd/launcher"] != nil {
			t.Errorf("%s imports the launcher; use package shepherd", p.PkgPath)
		}
	})
}

// The commands must not link packages with slow initialization, even indirectly.
func TestCommandsAvoidHeavyImports(t *testing.T) {
	pkgs := load(t, packages.NeedName|packages.NeedImports|packages.NeedDeps, "./cmd/muster-cmds")
	seen := 0
	packages.Visit(pkgs, func(p *packages.Package) bool {
		seen++
		for _, heavy := range []string{"google.golang.org/...", "net", "github.com/...", "crypto/x509", "runtime/metrics", "time/tzdata"} {
			if within(heavy, p.PkgPath) {
				t.Errorf("muster-cmds depends on %s", p.PkgPath)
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
	const mode = packages.NeedName | packages.NeedImports | packages.NeedModule
	pkgs := loadWith(t, &packages.Config{Mode: mode, Tests: true, BuildFlags: []string{"-tags=full"}}, "./...")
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
