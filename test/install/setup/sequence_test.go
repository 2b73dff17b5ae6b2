package setup

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	v1 "muster/api/v1"
	"muster/cmd/muster/setup"
	"muster/conf"
	"muster/internal/retry"
	"muster/internal/version"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
	"muster/test/framework/ports"
)

var (
	seeds     = flag.Uint64("seeds", 0, "number of random sequences that TestWorkOutlivesOperations runs after the short one")
	firstSeed = flag.Uint64("seed", 1, "seed of the first random sequence")
)

// Running work is not interrupted by any sequence of upgrades, restarts and repairs.
func TestWorkOutlivesOperations(t *testing.T) {
	t.Parallel()
	t.Run("short", func(t *testing.T) { runPlan(t, shortPlan, declaredControllers) })
	for i := range *seeds {
		seed := *firstSeed + i
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { runPlan(t, randomPlan(seed), origin(seed%2)) })
	}
}

// origin says how the second and third controllers have entered the cluster.
type origin int

const (
	declaredControllers origin = iota // through tables that the administrator wrote, and muster up
	joinedControllers                 // through muster join, which maintains their tables
)

func runPlan(t *testing.T, plan []operation, from origin) {
	t.Parallel()
	var history []string
	t.Cleanup(func() { // the first, so that it follows the daemons' logs
		t.Logf("operations of %s so far:\n%s", t.Name(), strings.Join(history, "\n"))
	})
	s := newSite(t, from)
	w := &workload{t: t, site: s, dir: cluster.SharedDir(t)}
	defer func() { // before any cleanup stops a daemon
		if t.Failed() {
			w.abandon()
		}
	}()
	w.launch()
	for i, o := range plan {
		history = append(history, fmt.Sprintf("%s %2d. %s", time.Now().Format(time.TimeOnly), i+1, o))
		s.perform(o)
		s.awaitControllers()
		w.check()
	}
	history = append(history, time.Now().Format(time.TimeOnly)+" end the workload")
	w.finish()
}

// site is a fleet that begins with the last release. Each host has its own copy of the programs, and muster up or muster join
// restarts its daemons as systemd would.
type site struct {
	*fleet
	older, newer string                 // directories with the programs of the last release and of this build
	hosts        map[string]*upProcess  // by their names in the plan
	releases     map[string]string      // older or newer, likewise
	tables       map[string]conf.Daemon // of the controllers, likewise
	stopGateway  func()
	gatewayPort  int
	moves        int
	isFinalized  bool
}

func newSite(t *testing.T, from origin) *site {
	// The copies are on the hosts' file system, so that installing them takes only links.
	s := &site{
		older: cluster.CopyPrograms(t, cluster.ReleaseBinDir(t)), newer: cluster.CopyPrograms(t, cluster.BinDir(t)),
		hosts: map[string]*upProcess{}, releases: map[string]string{}, tables: map[string]conf.Daemon{}, gatewayPort: ports.Reserve(t),
		stopGateway: func() {},
	}
	declared := controllerHosts
	if from == joinedControllers {
		declared = controllerHosts[:1]
	}
	s.fleet = newFleetWith(t, len(declared), nodeTable(t, "n1", "1G")+nodeTable(t, "n2", "1G")+
		"[[partition]]\nname = 'main'\nnodes = 'n[1-2]'\ndefault = true\noversubscribe = 'FORCE:4'\n"+
		fmt.Sprintf("[gateway]\nurl = 'http://*.localhost:%d'\n", s.gatewayPort))
	s.admin.bin = s.older
	must(t, os.RemoveAll(s.admin.path("secrets")))
	s.admin.run("muster", "secrets", "generate", "--cluster", "lab", "secrets")
	file, err := conf.Load(s.admin.path("cluster.toml"))
	must(t, err)

	for _, name := range allHosts {
		s.releases[name] = s.older
	}
	for _, name := range slices.Concat(declared, stepHosts) {
		var extra []string
		if table, ok := file.Controller(name); ok {
			s.tables[name] = table
			extra = []string{"--create"}
		}
		h := s.newHost(name, s.older)
		s.hosts[name] = s.up(h, append(extra, "--secrets", s.lendSecrets(h))...)
	}
	for _, p := range s.hosts {
		s.awaitSetup(p)
	}
	for _, name := range controllerHosts[len(declared):] {
		s.addController(name, name, s.hosts[signer].host, newTable(t))
	}
	s.startGateway()
	s.awaitControllers()
	poll.UntilWithin(t, patience, signer+" leads", func() bool {
		s.hosts[signer].try("muster", "controllers", "transfer", signer) // refused if it leads, and until it has caught up
		out, _ := s.hosts[signer].try("scontrol", "ping")
		return strings.Contains(out, "(primary) at "+signer)
	})
	return s
}

// newHost returns an empty host with the programs in release.
func (s *site) newHost(name, release string) *host {
	h := newHost(s.t, name)
	h.bin = h.path("bin")
	must(s.t, os.Mkdir(h.bin, 0o755))
	h.install(release)
	return h
}

// install replaces the host's programs one by one, as a package manager does.
func (h *host) install(release string) {
	programs, err := os.ReadDir(release)
	must(h.t, err)
	for _, p := range programs {
		must(h.t, os.Link(filepath.Join(release, p.Name()), h.path("unpacked")))
		must(h.t, os.Rename(h.path("unpacked"), filepath.Join(h.bin, p.Name())))
		must(h.t, os.RemoveAll(h.path("unpacked"))) // it stays if both names are links to the same file
	}
}

// lendSecrets gives a host the secrets until awaitSetup, and returns their directory. If it kept them, muster up --foreground
// would quietly replace a certificate that the controllers reject.
func (s *site) lendSecrets(h *host) string {
	must(s.t, os.Symlink(s.admin.path("secrets"), h.path("secrets")))
	return h.path("secrets")
}

func (s *site) awaitSetup(p *upProcess) {
	must(s.t, os.RemoveAll(p.ready().path("secrets")))
}

func (s *site) perform(o operation) {
	p := s.hosts[o.host]
	admin := s.otherController(o.host)
	switch o.action {
	case upgrade:
		s.installRelease(o.host, s.newer)
	case rollBack:
		s.installRelease(o.host, s.older)
	case finalize:
		p.run("muster", "upgrade", "finalize")
		s.isFinalized = true
		var status v1.UpgradeStatus
		must(s.t, json.Unmarshal([]byte(p.run("muster", "upgrade", "status", "--json")), &status))
		if status.ClusterVersion != uint32(version.Newest) {
			s.t.Fatalf("the cluster has version %d after finalize, want %d", status.ClusterVersion, version.Newest)
		}
	case renew:
		key := p.read("certs/key.pem")
		token := admin.token("--role", roleOf(p.name), "--names", p.name)
		p.terminate()
		s.setUp(o.host, p.host, token, "join", "--renew")
		if p.read("certs/key.pem") == key {
			s.t.Fatalf("%s has kept its key", p.name)
		}
		if o.host == "login1" && s.releases[o.host] == s.older {
			s.startGateway() // that of release 0.1.0 would keep the revoked certificate
		}
	case restartController:
		s.restart(o.host, setup.ControllerUnit)
	case restartAgent:
		s.restart(o.host, setup.NodeUnit)
	case restartGateway:
		s.startGateway()
	case replaceData:
		p.terminate()
		must(s.t, os.RemoveAll(p.path("ctld")))
		s.setUp(o.host, p.host, "", "join")
	case reinstallBySecret:
		p.terminate()
		h := s.newHost(p.name, s.releases[o.host])
		s.setUp(o.host, h, "", "up", "--role", "controller", "--secrets", s.lendSecrets(h), "--port", fmt.Sprint(s.tables[o.host].Port))
	case reinstallByToken:
		p.terminate()
		s.setUp(o.host, s.newHost(p.name, s.releases[o.host]), admin.token("--role", "controller"), "join")
	case moveToHost:
		s.moves++
		s.move(o.host, fmt.Sprint("c", len(controllerHosts)+s.moves))
	case moveToAddress:
		s.move(o.host, p.name)
	default:
		s.t.Fatalf("unknown action %q", o.action)
	}
}

// otherController returns the host of a controller other than name.
func (s *site) otherController(name string) *host {
	return s.hosts[controllerHosts[(slices.Index(controllerHosts, name)+1)%len(controllerHosts)]].host
}

// token creates a join token.
func (h *host) token(options ...string) string {
	h.t.Helper()
	return regexp.MustCompile(`muster1-\S+`).FindString(h.run("muster", append([]string{"token", "create"}, options...)...))
}

// setUp runs muster up or muster join on h, which takes the place of the host name, and waits until it works.
func (s *site) setUp(name string, h *host, token string, args ...string) {
	var controllers []string
	for _, c := range controllerHosts {
		if table, ok := s.tables[c]; ok {
			controllers = append(controllers, fmt.Sprintf("%s:%d", loopback, table.Port))
		}
	}
	args = append(args, "--json", "--foreground", "--dir", h.dir, "--name", h.name, "--controllers", strings.Join(controllers, ","))
	cmd := exec.Command(filepath.Join(h.bin, "muster"), args...)
	cmd.Stdin = strings.NewReader(token)
	s.hosts[name] = h.foreground(cmd)
	s.awaitSetup(s.hosts[name])
}

// move replaces a controller with one that is called newName and has other ports.
func (s *site) move(name, newName string) {
	old, admin := s.hosts[name], s.otherController(name)
	admin.run("muster", "controllers", "delete", old.name)
	if s.isFinalized {
		admin.run("muster", "certs", "retire", "--role", "controller", old.name)
	} else {
		admin.run("muster", "certs", "revoke", "--role", "controller", "--joined-hosts", "keep", old.name)
	}
	old.terminate()
	delete(s.tables, name)

	table := newTable(s.t)
	file := admin.run("muster", "conf", "show")
	handWritten := regexp.MustCompile(`\[\[controller]]\nname = '` + old.name + `'\n(\w.*\n)*`)
	if handWritten.MatchString(file) {
		edited := handWritten.ReplaceAllString(file, controllerTable(newName, int(table.Port), int(table.HTTPPort)))
		must(s.t, os.WriteFile(admin.path("cluster.toml"), []byte(edited), 0o644))
		admin.run("muster", "conf", "apply", "cluster.toml")
	}
	s.addController(name, newName, admin, table)
}

// newTable returns the ports for a new controller.
func newTable(t *testing.T) conf.Daemon {
	port := uint16(ports.Reserve(t))
	return conf.Daemon{Port: port, HTTPPort: port + 1}
}

// addController joins an empty host called newName, with a token from admin, as the controller that the plan calls name.
func (s *site) addController(name, newName string, admin *host, table conf.Daemon) {
	s.setUp(name, s.newHost(newName, s.releases[name]), admin.token("--role", "controller"),
		"join", "--address", loopback, "--port", fmt.Sprint(table.Port), "--http-port", fmt.Sprint(table.HTTPPort))
	s.tables[name] = table
}

// installRelease does what installing a package does.
func (s *site) installRelease(name, release string) {
	s.releases[name] = release
	s.hosts[name].install(release)
	if slices.Contains(controllerHosts, name) {
		s.restart(name, setup.ControllerUnit)
	}
	s.restart(name, setup.NodeUnit)
	if name == "login1" {
		s.startGateway()
	}
}

// restart ends a daemon, and waits until its successor serves. NodeUnit also stands for a login agent, which is the same program.
func (s *site) restart(name string, unit setup.Unit) {
	p := s.hosts[name]
	pid := p.daemonPID(unit)
	must(s.t, syscall.Kill(pid, syscall.SIGTERM))
	poll.UntilWithin(s.t, patience, "the daemon on "+p.name+" ends", func() bool { return syscall.Kill(pid, 0) != nil })
	poll.UntilWithin(s.t, patience, "the daemon on "+p.name+" serves again", func() bool {
		if unit == setup.ControllerUnit {
			request, err := http.NewRequest(http.MethodGet, fmt.Sprintf("http://%s:%d/readyz", loopback, s.tables[name].HTTPPort), nil)
			must(s.t, err)
			_, err = fetch(request)
			return err == nil
		}
		_, err := p.try("sinfo")
		return err == nil
	})
}

var gatewayUnit = setup.Unit{Name: "muster-gateway"}

// startGateway starts or restarts the gateway on the login host, and keeps it running as its systemd unit would.
func (s *site) startGateway() {
	h := s.hosts["login1"].host
	poll.UntilWithin(s.t, patience, "the login agent has stored the controllers", func() bool {
		_, err := os.Stat(h.path("certs/controllers"))
		return err == nil
	})
	s.stopGateway()
	log, err := os.OpenFile(h.path(gatewayUnit.Name+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	must(s.t, err)
	args := []string{"gateway", "--certs", h.path("certs"), "--listen", fmt.Sprintf("%s:%d", loopback, s.gatewayPort), "--metrics", "none", "--user", cluster.OrdinaryUser(s.t)}
	ctx, cancel := context.WithCancel(context.Background())
	var supervisor sync.WaitGroup
	supervisor.Go(func() {
		defer log.Close()
		for isWanted := true; isWanted; isWanted = retry.Wait(ctx, time.Second) { // Restart=always and RestartSec=1
			cmd := exec.CommandContext(ctx, filepath.Join(h.bin, "musterd"), args...)
			cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
			cmd.Stderr = log
			fmt.Fprintln(log, "The gateway has ended:", cmd.Run())
		}
	})
	s.stopGateway = func() {
		cancel()
		supervisor.Wait()
	}
	s.t.Cleanup(s.stopGateway)
}

// awaitControllers waits until all controllers vote and work, as the guides ask before the next step.
func (s *site) awaitControllers() {
	working := regexp.MustCompile(`(leader|follower) +yes +\d+ +(leading|following)`)
	must(s.t, poll.Succeeds(patience, func() error {
		out, err := s.hosts[signer].try("muster", "controllers", "list")
		if err != nil || len(working.FindAllString(out, -1)) != len(controllerHosts) {
			return fmt.Errorf("muster controllers list: %v\n%s", err, out)
		}
		return nil
	}))
}
