package conf

import (
	"fmt"
	"io"
	"os"
	"strings"
)

// Starter holds the settings from which Init generates a cluster file.
type Starter struct {
	Name        string // cluster name; "" means "cluster"
	TimeZone    string // IANA name; "" means UTC
	Controllers []Daemon
	Nodes       []StarterNodes
	// MaxNodeCount allows dynamic nodes up to this total; 0 omits the key.
	MaxNodeCount  uint32
	User          string // user that the controllers switch to; "" omits the key
	SubmitOnNodes bool   // value of [access] submit_on_nodes
	// Administrators lists the users with administrator rights besides root.
	Administrators []string
}

// StarterNodes describes a group of identical nodes for Init.
type StarterNodes struct {
	Names    string // hostlist expression
	Cores    uint32 // on one socket, with one thread each; 0 means 1
	MemoryMB uint64
	GRES     []string // in cluster.toml syntax, such as gpu:a100:8
}

// Init writes a commented starter cluster file to w. It returns an error, and writes nothing, if the result does not pass Parse.
func Init(w io.Writer, s Starter) error {
	var b strings.Builder
	b.WriteString("# Muster cluster configuration. See docs/reference/cluster-toml.md for all keys.\n" +
		"# Validate this file with muster conf check; list the defaults with muster conf show --defaults.\n")
	writeString(&b, "name", s.Name)
	writeString(&b, "time_zone", s.TimeZone)
	writeString(&b, "user", s.User)
	for _, c := range s.Controllers {
		writeController(&b, c)
	}
	for _, n := range s.Nodes {
		writeNodes(&b, n)
	}
	b.WriteString("\n[[partition]]\nname = \"main\"\nnodes = \"ALL\"\ndefault = true\n")
	if s.MaxNodeCount != 0 {
		fmt.Fprintf(&b, "\n[limits]\n# Nodes with a dynamic join token register themselves, up to this number.\nmax_node_count = %d\n", s.MaxNodeCount)
	}
	if s.SubmitOnNodes {
		b.WriteString("\n[access]\n# Users log in to the nodes, and submit there.\nsubmit_on_nodes = true\n")
	}
	b.WriteString("\n[policy]\n")
	if len(s.Administrators) > 0 {
		b.WriteString("# Users besides root who may change accounts and the configuration.\n")
		writeList(&b, "administrators", s.Administrators)
	}
	if _, err := Parse("new cluster file", []byte(b.String())); err != nil {
		return err
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func writeController(b *strings.Builder, c Daemon) {
	b.WriteString("\n[[controller]]\n")
	writeString(b, "name", c.Name)
	writeList(b, "addresses", c.Addresses)
	writeString(b, "bind", c.Bind)
	if c.Port != 0 {
		fmt.Fprintf(b, "port = %d\n", c.Port)
	}
	if c.HTTPPort != 0 {
		fmt.Fprintf(b, "http_port = %d\n", c.HTTPPort)
	}
	writeString(b, "data_dir", c.DataDir)
}

func writeNodes(b *strings.Builder, n StarterNodes) {
	b.WriteString("\n[[node]]\n")
	writeString(b, "names", n.Names)
	fmt.Fprintf(b, "sockets = 1\ncores = %d # per socket\nthreads = 1 # per core\nmemory = \"%dM\"\n", max(n.Cores, 1), n.MemoryMB)
	writeList(b, "gres", n.GRES)
}

// writeString writes a key with a string value, unless the value is empty.
func writeString(b *strings.Builder, key, value string) {
	if value != "" {
		fmt.Fprintf(b, "%s = %s\n", key, quote(value))
	}
}

func writeList(b *strings.Builder, key string, values []string) {
	var quoted []string
	for _, v := range values {
		quoted = append(quoted, quote(v))
	}
	if len(quoted) > 0 {
		fmt.Fprintf(b, "%s = [%s]\n", key, strings.Join(quoted, ", "))
	}
}

// quote returns s as a TOML basic string.
func quote(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b.WriteByte('\\')
			b.WriteRune(r)
		case r < ' ' || r == 0x7f:
			fmt.Fprintf(&b, `\u%04X`, r)
		default:
			b.WriteRune(r)
		}
	}
	b.WriteByte('"')
	return b.String()
}

// HostZone returns the IANA name of this host's time zone, taken from TZ, /etc/timezone or the
// target of /etc/localtime. It falls back to "UTC".
func HostZone() string {
	if tz := strings.TrimPrefix(os.Getenv("TZ"), ":"); zoneExists(tz) {
		return tz
	}
	if text, err := os.ReadFile("/etc/timezone"); err == nil && zoneExists(strings.TrimSpace(string(text))) {
		return strings.TrimSpace(string(text))
	}
	if target, err := os.Readlink("/etc/localtime"); err == nil {
		if _, name, ok := strings.Cut(target, "/zoneinfo/"); ok && zoneExists(name) {
			return name
		}
	}
	return "UTC"
}
