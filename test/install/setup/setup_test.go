package setup

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	v1 "muster/api/v1"
	"muster/cmd/muster/doctor"
	"muster/cmd/muster/setup"
	"muster/internal/english"
	"muster/test/framework/poll"
	"muster/test/framework/ports"
)

const loopback = "127.0.0.1"

func initOptions(t *testing.T) setup.InitOptions {
	return setup.InitOptions{Name: "lab", Address: loopback, Port: uint16(ports.Reserve(t)), HTTPPort: uint16(ports.Reserve(t))}
}

// asController completes an invitation for a controller that shares this machine with others.
func asController(t *testing.T, o setup.Options) setup.Options {
	o.Address = loopback
	o.Port = uint16(ports.Reserve(t))
	o.HTTPPort = uint16(ports.Reserve(t))
	return o
}

// A cluster grows from one controller to three. Hosts that joined before survive the loss of the first
// controller and their own restart, and the first controller can return with an empty disk.
func TestGrowAndFailOver(t *testing.T) {
	t.Parallel()
	c1 := newHost(t, "c1")
	c2 := newHost(t, "c2")
	c3 := newHost(t, "c3")
	n1 := newHost(t, "n1")
	login := newHost(t, "login1")
	printed := c1.init(initOptions(t))

	node := invitation(t, printed, "Compute nodes")
	node.NodePort = uint16(ports.Reserve(t))
	node.Features = []string{"a", "b"}
	wantContains(t, n1.join(node), "Node n1 has registered", "partition main")
	wantContains(t, c1.run("sinfo", "-h", "-o", "%N %f"), "n1 a,b")
	loginJoin := invitation(t, printed, "Login host")
	login.join(loginJoin)
	_, err := newHost(t, "login2").tryJoin(loginJoin)
	wantError(t, err, "use limit of 1; for another token, run this on a controller: muster token create --role login")

	// A revoked certificate is replaced without --renew, as when a cloud node boots from its old disk.
	c1.run("muster", "certs", "revoke", "--role", "login", "login1")
	loginJoin = invitation(t, c1.run("muster", "token", "create", "--role", "login"), "")
	wantContains(t, login.join(loginJoin), "reject the certificate", "now reach the cluster")

	c1.run("scontrol", "update", "PartitionName=main", "MaxTime=7")
	controller := invitation(t, printed, "Controllers")
	second := asController(t, controller)
	wantContains(t, c2.join(second), "does not vote yet")
	// The agent needs its own controller's address if c1 fails before announcing the members.
	wantContains(t, c2.daemons[setup.LoginUnit].String(), fmt.Sprintf("%s:%d", second.Address, second.Port))
	wantContains(t, c3.join(asController(t, controller)), "The voters are c1, c2 and c3")
	wantContains(t, c1.run("sinfo", "-h", "-o", "%l"), "7:00")
	wantContains(t, c1.run("muster", "audit"), "as controller", "promote c2")

	// The files of c1 and c2 predate the last join, but neither undoes it.
	c1.run("scontrol", "update", "PartitionName=main", "MaxTime=UNLIMITED")
	c2.run("scontrol", "reconfigure")
	edited := strings.Replace(c1.read("cluster.toml"), "max_node_count = 10000", "max_node_count = 99", 1)
	if err := os.WriteFile(c1.path("cluster.toml"), []byte(edited), 0o644); err != nil {
		t.Fatal(err)
	}
	applied := c1.run("muster", "conf", "apply", "cluster.toml")
	wantContains(t, applied, "99", "Applied as configuration ")
	_, serial, _ := strings.Cut(applied, "Applied as configuration ")
	serial, _, _ = strings.Cut(serial, ".")
	number, err := strconv.Atoi(serial)
	if err != nil {
		t.Fatal(err)
	}
	wantContains(t, c1.run("muster", "conf", "history", serial), `name = "c2"`, `name = "c3"`)

	for _, h := range []*host{n1, login} {
		poll.UntilWithin(t, patience, h.name+" knows all controllers", func() bool {
			text, _ := os.ReadFile(h.path("certs/controllers"))
			return len(strings.Fields(string(text))) == 3
		})
		h.powerOff()
	}
	c1.powerOff()
	wantContains(t, n1.join(node), "Node n1 has registered")
	login.join(loginJoin)
	wantContains(t, login.run("sinfo", "-h", "-o", "%N"), "n1")

	if err := os.RemoveAll(c1.path("ctld")); err != nil {
		t.Fatal(err)
	}
	rejoin := setup.Options{Controllers: []string{fmt.Sprintf("%s:%d", second.Address, second.Port)}} // it needs no token
	wantContains(t, c1.join(rejoin), "The voters are c1, c2 and c3")

	c1.run("muster", "controllers", "delete", "c3")
	if source := c1.run("muster", "conf", "history", strconv.Itoa(number+1)); strings.Contains(source, `"c3"`) {
		t.Errorf("the configuration still lists the removed controller:\n%s", source)
	}
}

// A single machine is controller and compute node. Repeating the commands changes no key.
func TestSingleHost(t *testing.T) {
	t.Parallel()
	h := newHost(t, "solo")
	options := initOptions(t)
	printed := h.init(options)
	keys := h.read("certs/key.pem") + h.read("certs/ca-key.pem")

	node := invitation(t, printed, "Compute nodes")
	node.NodePort = uint16(ports.Reserve(t))
	h.join(node)
	wantContains(t, h.run("srun", "--mem=10", "printenv", "SLURMD_NODENAME"), "solo")

	options.Node = true
	tokens := h.run("muster", "token", "list")
	nodeKey := h.read("node-certs/key.pem")
	if out := h.init(options); strings.Contains(out, "Started") || h.run("muster", "token", "list") != tokens {
		t.Errorf("repeating init restarted a service or created a token:\n%s", out)
	}
	if h.read("certs/key.pem")+h.read("certs/ca-key.pem") != keys || h.read("node-certs/key.pem") != nodeKey {
		t.Error("repeating init replaced a key")
	}
	_, err := h.tryInit(setup.InitOptions{Name: "other"})
	wantError(t, err, "cannot be renamed")
	_, err = h.tryInit(setup.InitOptions{Port: 1})
	wantError(t, err, "exists and differs")

	renewal := invitation(t, h.run("muster", "token", "create", "--names", "solo"), "")
	renewal.Renew = true
	h.join(renewal)
	copies, _ := filepath.Glob(h.path("node-certs/replaced-*/key.pem"))
	if h.read("node-certs/key.pem") == nodeKey || len(copies) != 1 {
		t.Errorf("renewal kept the key, or left the copies %v", copies)
	}

	for _, args := range [][]string{{"--uses", "0"}, {"--lifetime", "48h"}} {
		out, err := h.try("muster", append([]string{"token", "create", "--role", "controller"}, args...)...)
		if err == nil {
			t.Errorf("a controller token with %v was created: %s", args, out)
		}
	}
	checkDoctor(t, h)
}

// checkDoctor provokes problems on a running single host.
func checkDoctor(t *testing.T, h *host) {
	findErrors := func() string {
		out, _ := h.try("muster", "doctor", "--json", "--dir", h.dir)
		var report v1.DoctorReport
		if err := json.NewDecoder(strings.NewReader(out)).Decode(&report); err != nil {
			t.Fatalf("muster doctor: %v\n%s", err, out)
		}
		var found strings.Builder
		for _, f := range report.Findings {
			if f.Severity == doctor.Error {
				fmt.Fprintf(&found, "%s %s: %s\n", f.Check, f.Hosts, f.Problem)
			}
		}
		return found.String()
	}
	broken := h.read("cluster.toml") + "[programs]\ntask_epilog = \"/missing/epilog\"\n"
	if err := errors.Join(os.WriteFile(h.path("broken.toml"), []byte(broken), 0o644), os.Chmod(h.path("certs/key.pem"), 0o644)); err != nil {
		t.Fatal(err)
	}
	h.run("muster", "conf", "apply", "broken.toml")
	wantContains(t, findErrors(), "programs solo: programs.task_epilog: /missing/epilog", "certificates solo: the private key")

	if err := os.WriteFile(h.path("cluster.toml"), []byte("typo = 1\n"+broken), 0o644); err != nil {
		t.Fatal(err)
	}
	wantContains(t, findErrors(), "the cluster file is invalid", "unknown key typo")

	h.stop(setup.ControllerUnit)
	wantContains(t, findErrors(), "no controller responds", "refuses connections")
	if out, err := h.try("muster", "doctor", "--dir", h.dir); err == nil || !strings.Contains(out, "Fix: ") {
		t.Errorf("muster doctor on a stopped cluster: %v\n%s", err, out)
	}
}

// An imported file that lists several controllers starts with the first alone. A compute node can
// become the second controller.
func TestImport(t *testing.T) {
	t.Parallel()
	c1 := newHost(t, "c1")
	n1 := newHost(t, "n1")
	slurmConf := "ClusterName=old\nSlurmUser=no-such-user\nSlurmctldPort=6817\nSlurmctldHost=c1(127.0.0.1)\nSlurmctldHost=c2(127.0.0.2)\nSlurmctldHost=c3(127.0.0.3)\n" +
		"NodeName=n[1-2] CPUs=1 RealMemory=50\nPartitionName=batch Nodes=ALL Default=YES\n"
	if err := os.WriteFile(c1.path("slurm.conf"), []byte(slurmConf), 0o644); err != nil {
		t.Fatal(err)
	}
	options := setup.InitOptions{Import: c1.path("slurm.conf"), Port: uint16(ports.Reserve(t)), HTTPPort: uint16(ports.Reserve(t)), NodePort: uint16(ports.Reserve(t))}
	printed := c1.init(options)
	wantContains(t, printed, "Cluster old is running", "SlurmUser no-such-user does not exist")
	n1.foreign = setup.SlurmdUnit
	wantContains(t, n1.join(invitation(t, printed, "Compute nodes declared")), "Node n1 has registered", "partition batch", "slurmd runs here too")
	wantContains(t, n1.read("environment"), fmt.Sprintf("--steps :%d ", options.NodePort))

	_, err := newHost(t, "n9").tryJoin(invitation(t, printed, "Compute nodes declared"))
	wantError(t, err, "restricted to n[1-2]")

	nodeKey := n1.read("certs/key.pem")
	n1.join(asController(t, invitation(t, printed, "Controllers")))
	if n1.read("node-certs/key.pem") != nodeKey {
		t.Error("the node's key was not kept")
	}
	wantContains(t, n1.run("muster", "controllers", "list"), "non-voter")
}

// If another program has the port, muster init leaves nothing behind that keeps it from using another.
func TestInit_RetriesWithAnotherPort(t *testing.T) {
	t.Parallel()
	slurmctld, err := net.Listen("tcp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	defer slurmctld.Close()
	c1 := newHost(t, "c1")
	options := initOptions(t)
	taken := options
	taken.Port = uint16(slurmctld.Addr().(*net.TCPAddr).Port)
	_, err = c1.tryInit(taken)
	wantError(t, err, "choose other ports")
	wantContains(t, c1.init(options), "Cluster lab is running")
}

// A host on which muster init ran by mistake is told how to join, and does not use up the token.
func TestJoin_AfterMistakenInit(t *testing.T) {
	t.Parallel()
	c1 := newHost(t, "c1")
	c2 := newHost(t, "c2")
	c1.init(initOptions(t))
	c2.init(initOptions(t))
	join := asController(t, invitation(t, c1.run("muster", "token", "create", "--role", "controller"), ""))
	paths := []string{c2.path("certs"), c2.path("cluster.toml"), c2.path("ctld")}
	_, err := c2.tryJoin(join)
	wantError(t, err, "move "+english.List(paths)+" away")
	wantError(t, err, "holds the jobs, accounts and job history")
	wantError(t, err, " MB, last changed 2")
	c2.stop(setup.ControllerUnit)
	for _, path := range paths {
		if err := os.Rename(path, path+".old"); err != nil {
			t.Fatal(err)
		}
	}
	wantContains(t, c2.join(join), "does not vote yet")
}

func TestInit_RefusesWhileAListedControllerIsUnreachable(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "cluster.toml")
	text, err := os.ReadFile(newFleet(t, 3).admin.path("cluster.toml"))
	must(t, err)
	unreachable := "\n[[controller]]\nname = \"c4\"\nvotes = false\naddresses = [\"c4.invalid\"]\n"
	must(t, os.WriteFile(file, append(text, unreachable...), 0o644))
	_, err = newHost(t, "c1").tryInit(setup.InitOptions{Config: file})
	wantError(t, err, "controller c4 cannot be reached")
}
