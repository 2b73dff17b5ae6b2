package setup

import (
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

	"muster/api"
	"muster/api/identity"
	"muster/conf"
	"muster/internal/atomicfile"
)

// Host is the machine on which Init or Join runs.
type Host struct {
	Layout Layout
	// Services runs the daemons. If it is nil, the commands that start them are printed instead.
	Services Services
	// NoStart leaves the services stopped and disabled.
	NoStart bool
	Out     io.Writer // receives progress and instructions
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
	Dynamic  bool     `json:"dynamic,omitempty"`
	Features []string `json:"features,omitempty"`
	Conf     string   `json:"conf,omitempty"`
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
	return writePublic(h.Layout.Settings, append(text, '\n'))
}

// writePublic replaces a file that all users may read.
func writePublic(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.WriteDurably(path, data, 0o644)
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
		if m.certs == "" || !identity.HasCertificate(m.certs) {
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
	// With --join, a controller that has lost its disk cannot start a second cluster.
	flags := []string{"--conf", h.Layout.Config, "--join"}
	if h.Layout.ControllerData != "" {
		flags = append(flags, "--data", h.Layout.ControllerData)
	}
	return []Daemon{newDaemon(ControllerUnit, common, flags), agent}
}

func (h *Host) nodeFlags(n nodeSettings) []string {
	port := strconv.Itoa(int(cmp.Or(n.Port, conf.DefaultNodePort)))
	flags := []string{"--steps", net.JoinHostPort(n.Bind, port), "--data", h.nodeData(n)}
	if !n.Dynamic {
		return flags
	}
	parameters := n.Conf
	if len(n.Features) > 0 {
		parameters = strings.TrimSpace(parameters + " Feature=" + strings.Join(n.Features, ","))
	}
	if parameters != "" {
		flags = append(flags, "--conf", parameters)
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
