package dev

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"muster/api/identity"
	"muster/conf"
	"muster/conf/settings"
	"muster/internal/hostlist"
	"muster/internal/naming"
	"muster/internal/nss"
	proc "muster/internal/process"
	"muster/partition"
)

// generateConfig returns a cluster file with identical nodes of the size given in o.
func generateConfig(o Options) ([]byte, error) {
	if err := o.setDefaults(); err != nil {
		return nil, err
	}
	controllers, gatewayPort, err := newControllers(o.Controllers, nil, o.FirstPort)
	if err != nil {
		return nil, err
	}
	var names []string
	for i := range o.Nodes {
		names = append(names, "n"+strconv.Itoa(i+1))
	}
	starter := conf.Starter{Name: "dev", TimeZone: conf.HostZone(), Controllers: controllers, Administrators: administrators()}
	if !o.Empty {
		starter.Nodes = []conf.StarterNodes{{Names: hostlist.Compress(names), Cores: uint32(o.CPUs), MemoryMB: o.MemoryMB, GRES: o.GRES}}
	}
	var b bytes.Buffer
	err = conf.Init(&b, starter)
	if strings.EqualFold(o.Defaults, settings.SlurmDefaults.String()) { // the starter file ends in [policy]
		fmt.Fprintf(&b, "# Without this, each job would get all memory of its nodes.\ndef_mem_per_cpu = \"%dM\"\n", max(1, o.MemoryMB/uint64(o.CPUs)))
	}
	if o.Empty {
		fmt.Fprintf(&b, "\n[limits]\nmax_node_count = %d\n", maxDynamicNodes)
	}
	return withGateway(b.String(), gatewayPort), err
}

// administrators returns the current user as the cluster's administrator, or nil for root.
func administrators() []string {
	me, err := nss.System{}.CurrentUser(context.Background())
	switch {
	case os.Getuid() == 0:
		return nil
	case err != nil: // the daemons name their own user by its number
		return []string{strconv.Itoa(os.Getuid())}
	}
	return []string{me.Name}
}

// adaptConfig returns the user's cluster file with its controllers and gateway moved to free loopback ports.
// Their number, names and votes are preserved. If the file names a user that this host lacks, as an
// imported one often does, the controllers run as the current user. That user also becomes an administrator.
func adaptConfig(o Options) ([]byte, error) {
	sized := o.Nodes != 0 || o.Empty || o.CPUs != 0 || o.MemoryMB != 0
	if sized || len(o.GRES) != 0 {
		return nil, errors.New("--conf defines the nodes and cannot be combined with --nodes, --cpus, --mem or --gres")
	}
	given, err := conf.Load(o.Conf)
	if err != nil {
		return nil, err
	}
	if err := given.CheckNames(o.Conf, naming.Check); err != nil {
		return nil, err
	}
	if err := given.CheckDormant(o.Conf); err != nil && !strings.EqualFold(o.Defaults, settings.SlurmDefaults.String()) {
		return nil, err
	}
	text, err := given.WithAdministrators(administrators())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", o.Conf, err)
	}
	if _, err := (nss.System{}).UserByName(context.Background(), given.User); given.User != "" && err != nil {
		fmt.Fprintf(os.Stderr, "%s: warning: ignoring the user %s, which does not exist on this host\n", o.Conf, given.User)
		text = withoutUser(text)
	}
	var names []string
	if slices.ContainsFunc(strings.Split(text, "\n"), func(line string) bool { return isHeader(line, controllerHeader) }) {
		for _, d := range given.Controllers {
			names = append(names, d.Name)
		}
	}
	n := o.Controllers
	switch {
	case len(names) > 0 && n == 0:
		n = len(names)
	case len(names) > 0 && n != len(names):
		return nil, fmt.Errorf("--controllers %d, but %s has %d of them", n, o.Conf, len(names))
	case n == 0:
		n = 3
	}
	controllers, gatewayPort, err := newControllers(n, names, o.FirstPort)
	if err != nil {
		return nil, err
	}
	var b strings.Builder
	b.WriteString(withoutTables(withoutTables(text, controllerHeader), gatewayHeader))
	for i, d := range controllers {
		fmt.Fprintf(&b, "\n%s\nname = %q\naddresses = [%q]\nbind = %q\nport = %d\nhttp_port = %d\n",
			controllerHeader, d.Name, d.Addresses[0], d.Bind, d.Port, d.HTTPPort)
		if names != nil && !given.Controllers[i].Voter {
			b.WriteString("votes = false\n")
		}
	}
	return withGateway(b.String(), gatewayPort), nil
}

// userKeyRE matches a user key. The top-level key precedes all tables, so it is the first match.
var userKeyRE = regexp.MustCompile(`(?m)^[ \t]*["']?user["']?[ \t]*=`)

// withoutUser comments out the top-level user key of a cluster file.
func withoutUser(text string) string {
	at := userKeyRE.FindStringIndex(text)
	if at == nil {
		return text
	}
	return text[:at[0]] + "# " + text[at[0]:]
}

const controllerHeader = "[[controller]]"

// isHeader reports whether line is the given header of a table, in any TOML spelling.
func isHeader(line, header string) bool {
	return strings.HasPrefix(strings.NewReplacer(" ", "", "\t", "", `"`, "", "'", "").Replace(line), header)
}

// withoutTables removes the tables with the given header from a cluster file.
func withoutTables(text, header string) string {
	var b strings.Builder
	inside := false
	for line := range strings.Lines(text) {
		if at := strings.TrimSpace(line); strings.HasPrefix(at, "[") {
			inside = isHeader(at, header)
		}
		if !inside {
			b.WriteString(line)
		}
	}
	return strings.TrimRight(b.String(), "\n") + "\n"
}

// newControllers returns n controllers on loopback ports, and a port for the gateway; see choosePorts. If
// names is nil, they are named c1, c2 and so on.
func newControllers(n int, names []string, firstPort int) ([]conf.Daemon, int, error) {
	ports, err := choosePorts(firstPort, 2*n+1)
	if err != nil {
		return nil, 0, err
	}
	var out []conf.Daemon
	for i, port := range ports[:n] {
		name := "c" + strconv.Itoa(i+1)
		if names != nil {
			name = names[i]
		}
		out = append(out, conf.Daemon{Name: name, Addresses: []string{"127.0.0.1"}, Bind: "127.0.0.1", Port: uint16(port), HTTPPort: uint16(ports[n+i])})
	}
	return out, ports[2*n], nil
}

// addMissingDaemons sets up the nodes and controllers that are in cluster.toml but not yet in the
// cluster.
func (c *Cluster) addMissingDaemons() error {
	file, err := c.load()
	if err != nil {
		return err
	}
	var added []*Daemon
	for _, d := range file.Controllers {
		if !slices.ContainsFunc(c.Daemons, func(o *Daemon) bool { return o.Kind == kindController && o.Name == d.Name }) {
			added = append(added, &Daemon{Kind: kindController, Name: d.Name, Port: int(d.Port), HTTPPort: int(d.HTTPPort)})
		}
	}
	for _, n := range file.Cluster.Nodes {
		if !slices.ContainsFunc(c.Daemons, func(d *Daemon) bool { return d.Kind == kindNode && d.Name == n.Name }) {
			added = append(added, newNodeDaemon(&n))
		}
	}
	if len(added) == 0 {
		return nil
	}
	ca, err := identity.LoadAuthority(c.AuthorityDir())
	if err != nil {
		return err
	}
	for _, d := range added {
		if err := c.prepareDaemon(d, ca); err != nil {
			return fmt.Errorf("%s %s: %w", d.Kind, d.Name, err)
		}
	}
	c.Daemons = append(c.Daemons, added...)
	if err := c.writeDeclarations(file, ""); err != nil {
		return err
	}
	return c.save()
}

// declarationPath returns the path of a node's conf.Declaration file.
func (c *Cluster) declarationPath(node string) string { return c.path(kindNode, node, "declare.json") }

// writeDeclarations writes the declaration and device files of each node that has none yet, and
// updates the hosts file. topology is the path of a GPU topology file, or "".
func (c *Cluster) writeDeclarations(file *conf.File, topology string) error {
	if topology != "" {
		var err error
		topology, err = filepath.Abs(topology)
		if err != nil {
			return err
		}
	}
	for i, n := range file.Cluster.Nodes {
		if _, err := os.Stat(c.declarationPath(n.Name)); err == nil {
			continue
		}
		if err := c.writeDeclaration(n, topology, file.Nodes[i].RealCPUs); err != nil {
			return err
		}
	}
	return c.writeHosts()
}

// writeDeclaration writes the declaration and device files that make a node detect the hardware of n.
func (c *Cluster) writeDeclaration(n partition.Node, topology string, realCPUs bool) error {
	devices, err := c.makeDevices(n)
	if err != nil {
		return fmt.Errorf("create devices of node %s: %w", n.Name, err)
	}
	var size Options // for what the node's table omits
	if err := size.setDefaults(); err != nil {
		return err
	}
	n.Declared.CoresPerSocket = cmp.Or(n.Declared.CoresPerSocket, uint16(size.CPUs))
	n.Declared.MemoryMB = cmp.Or(n.Declared.MemoryMB, size.MemoryMB)
	d := conf.Declaration{
		Sockets: uint32(n.Declared.Sockets), CoresPerSocket: uint32(n.Declared.CoresPerSocket),
		Threads: uint32(n.Declared.ThreadsPerCore), MemoryMB: n.Declared.MemoryMB, TmpDiskMB: n.Declared.TmpDiskMB,
		GRES: devices, Topology: topology, Real: realCPUs,
	}
	if proc.HasCapability(unix.CAP_SYS_ADMIN) { // for a UTS namespace
		d.HostName = n.Name
	}
	text, err := json.MarshalIndent(&d, "", "\t")
	if err != nil {
		return err
	}
	return os.WriteFile(c.declarationPath(n.Name), text, 0o644)
}

// makeDevices creates a fake file under Dir for each of a node's devices. As root it is a
// character device, so that cgroup device rules apply; otherwise it is an empty file.
func (c *Cluster) makeDevices(n partition.Node) ([]conf.DeclaredGRES, error) {
	var out []conf.DeclaredGRES
	dir := c.path("dev", n.Name)
	for _, d := range n.GRES.Devices {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return nil, err
		}
		path := filepath.Join(dir, d.Name+strconv.Itoa(d.Index))
		if err := makeDevice(path, uint32(len(out))); err != nil {
			return nil, err
		}
		out = append(out, conf.DeclaredGRES{Name: d.Name, Type: d.Type, Files: []string{path}})
	}
	return out, nil
}

// unusedMajor is the major number of the fake devices. Drivers only get numbers below 512
// (CHRDEV_MAJOR_MAX), so these world-writable files never reach a driver, yet device rules still
// apply.
const unusedMajor = 4000

func makeDevice(path string, minor uint32) error {
	if os.Geteuid() == 0 {
		err := unix.Mknod(path, unix.S_IFCHR|0o666, int(unix.Mkdev(unusedMajor, minor)))
		if err == nil {
			return os.Chmod(path, 0o666)
		}
		if !errors.Is(err, unix.EPERM) {
			return &os.PathError{Op: "mknod", Path: path, Err: err}
		}
	}
	return os.WriteFile(path, nil, 0o666)
}
