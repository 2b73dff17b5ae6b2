package setup

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/api/identity"
	v1 "muster/api/v1"
	"muster/conf"
	"muster/internal/atomicfile"
)

// Host is the machine on which Up runs. A value serves one run.
type Host struct {
	Layout   Layout
	Services Services       // runs the daemons; if it is nil, only the files are written
	DryRun   bool           // Up only reports what it would change
	Out      io.Writer      // receives progress and instructions
	Result   v1.SetupResult // what has been changed

	nodeStart time.Time // when this run started the node daemon, if it did
}

// record adds a change to the result.
func (h *Host) record(change string) {
	h.Result.Changed = true
	h.Result.Changes = distinct(append(h.Result.Changes, change))
}

// announce records and prints a change.
func (h *Host) announce(format string, args ...any) {
	h.record(fmt.Sprintf(format, args...))
	h.printf(format, args...)
}

// update writes a file that all users may read, unless it has that content.
func (h *Host) update(path string, data []byte) error {
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, data) {
		return nil
	}
	if h.DryRun {
		h.announce("Would write %s.", path)
		return nil
	}
	h.record("Wrote " + path + ".")
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.WriteDurably(path, data, 0o644)
}

// settings holds the choices from which the daemons' flags are derived. It is stored as JSON, so that
// a later run can finish the setup without a token.
type settings struct {
	Controllers []string     `json:"controllers"`
	Node        nodeSettings `json:"node,omitzero"`
}

type nodeSettings struct {
	Bind     string   `json:"bind,omitempty"`
	Port     uint16   `json:"port,omitempty"`
	DataDir  string   `json:"data_dir,omitempty"`
	Features []string `json:"features,omitempty"`
}

// loadSettings returns the stored settings, or the zero value if there are none.
func (h *Host) loadSettings() (settings, error) {
	var s settings
	text, err := os.ReadFile(h.Layout.Settings)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal(text, &s); err != nil {
		return s, fmt.Errorf("%s is damaged; delete it and try again: %w", h.Layout.Settings, err)
	}
	return s, nil
}

func (h *Host) saveSettings(s settings) error {
	text, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		return err
	}
	return h.update(h.Layout.Settings, append(text, '\n'))
}

// member is one role of the host.
type member struct {
	id     *identity.Identity
	certs  string
	socket string
}

// members returns the host's roles according to its certificates. A node comes first, so that it
// releases the default socket before an agent starts.
func (h *Host) members() ([]member, error) {
	l := &h.Layout
	var found []member
	for _, m := range []member{{certs: l.NodeCerts, socket: l.NodeSocket}, {certs: l.Certs, socket: l.Socket}} {
		if !identity.HasCertificate(m.certs) {
			continue
		}
		var err error
		m.id, err = identity.Load(m.certs)
		if err != nil {
			return nil, err
		}
		found = append(found, m)
	}
	return found, nil
}

// daemons returns the daemons of one role.
func (h *Host) daemons(m member, s settings) []Daemon {
	common := []string{"--name", m.id.Name, "--certs", m.certs}
	client := []string{"--controllers", strings.Join(s.Controllers, ",")}
	if m.socket != api.DefaultSocket {
		client = append(client, "--socket", m.socket)
	}
	if m.id.Role == identity.Compute {
		return []Daemon{newDaemon(NodeUnit, h.nodeFlags(s.Node), common, client)}
	}
	agent := newDaemon(LoginUnit, []string{"--login"}, common, client)
	if m.id.Role != identity.Controller {
		return []Daemon{agent}
	}
	flags := []string{"--conf", h.Layout.Config}
	if h.Layout.ControllerData != "" {
		flags = append(flags, "--data", h.Layout.ControllerData)
	}
	return []Daemon{newDaemon(ControllerUnit, common, flags), agent}
}

func (h *Host) nodeFlags(n nodeSettings) []string {
	port := strconv.Itoa(int(cmp.Or(n.Port, conf.DefaultNodePort)))
	flags := []string{"--steps", net.JoinHostPort(n.Bind, port), "--data", h.nodeData(n)}
	if len(n.Features) > 0 {
		flags = append(flags, "--conf", "Feature="+strings.Join(n.Features, ","))
	}
	return flags
}

func (h *Host) nodeData(n nodeSettings) string {
	return cmp.Or(h.Layout.NodeData, n.DataDir, conf.DefaultNodeDataDir)
}

func (h *Host) printf(format string, args ...any) {
	fmt.Fprintf(h.Out, format+"\n", args...)
}

// ShortHostName returns the host name without its domain, which is the default name of a daemon.
func ShortHostName() string {
	name, _ := os.Hostname() // an empty name is rejected when the certificate is issued
	name, _, _ = strings.Cut(name, ".")
	return name
}

// maxHostAddresses bounds the IP addresses in a controller's certificate.
const maxHostAddresses = 16

// httpsHosts returns the names and addresses under which browsers are likely to reach this host.
func httpsHosts(extra ...string) []string {
	name, _ := os.Hostname()
	hosts := append([]string{name}, extra...)
	if canonical, err := net.LookupCNAME(name); err == nil {
		hosts = append(hosts, strings.TrimSuffix(canonical, "."))
	}
	addresses, _ := net.InterfaceAddrs() // the names are enough for the cluster to work
	for _, address := range addresses[:min(len(addresses), maxHostAddresses)] {
		if network, ok := address.(*net.IPNet); ok && network.IP.IsGlobalUnicast() {
			hosts = append(hosts, network.IP.String())
		}
	}
	return distinct(hosts)
}

// distinct returns the non-empty strings of list without duplicates, in their original order.
func distinct(list []string) []string {
	var out []string
	for _, s := range list {
		if s != "" && !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	return out
}
