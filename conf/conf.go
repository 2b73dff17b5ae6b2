// Package conf parses and validates cluster.toml, the single file that describes a cluster's
// controllers, nodes, partitions, limits and policy.
//
// Load and Parse return a File. Parsing is strict: an unknown key, a value of the wrong type or a
// reference to an undefined partition is an error that names the file and line. Diff compares two Files
// and Init writes a starter file.
//
// What an omitted key means depends on the cluster's choice of [settings.Defaults]. Load and Parse read a file as a new
// cluster does. The text of an existing cluster must be read under its recorded choice, with ParseUnder or ParseAccepted.
//
// Each key is declared once, by the tags of the field that stores it; see package settings. A decoder fills those fields
// from TOML. A builder then adds the nodes, partitions and topologies, and checks what involves several keys. Defaults and
// Reference render the same tags as documentation.
package conf

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/BurntSushi/toml"

	"muster/conf/scriptfile"
	"muster/conf/settings"
	"muster/conf/tomltext"
	"muster/internal/textfile"
	"muster/internal/wire"
)

// File is a parsed and validated cluster.toml.
type File struct {
	Cluster     settings.Cluster
	User        string   // user that controllers switch to; "" means no switch
	Controllers []Daemon // in file order; the number of voters is odd
	Nodes       []Daemon // parallel to Cluster.Nodes
	// Need is the oldest cluster version that knows all keys in the text. The text is stored, so a key counts even if it
	// has its default.
	Need wire.Need
	// Dormant lists the keys that have no effect. They do not make the file invalid, because daemons must start with the
	// files that earlier releases have accepted. Whoever takes a new file refuses them; see CheckDormant.
	Dormant []DormantKey
	// Names lists the names that the keys refer to. For the same reason, an invalid one is left to CheckNames.
	Names    []Name
	schema   *schema
	settings []setting // for Diff
	// implicitPartition holds the settings of the partition that a file without any gets.
	implicitPartition []setting
}

// Daemon holds the addresses and host-local settings of a controller or noded.
type Daemon struct {
	Name      string
	Addresses []string // host names or IP addresses, tried in this order
	Bind      string   // address to listen on; "" means all
	Port      uint16
	DataDir   string
	RealCPUs  bool   // nodes only: bind jobs to the host's real CPUs
	Voter     bool   // controllers only: counts toward the quorum
	HTTPPort  uint16 // controllers only: port of the HTTP endpoints; 0 disables them
	HTTPBind  string // controllers only: address of the HTTP endpoints; "" means Bind
}

// Defaults of the daemons' settings. They repeat the default tags of the schema.
const (
	DefaultControllerPort    = 6817
	DefaultNodePort          = 6818
	DefaultControllerDataDir = "/var/lib/muster/ctld"
	DefaultNodeDataDir       = "/var/lib/muster/noded"
)

// A controller does not start with an empty data directory, so muster up leaves one of these files in it. Unlike flags,
// they are lost together with the data.
const (
	// BootstrapMarker makes the controller create a cluster with itself as the only member, and then remove the file. It
	// holds an encoded api.SecretSet.
	BootstrapMarker = "bootstrap"
	// AdmissionMarker shows that a quorum has added the controller as a non-voter.
	AdmissionMarker = "admitted"
	// RestoreDir is where a restore builds the data. It is inside the data directory, which may be a mount point.
	RestoreDir = "restoring"
)

// HasControllerData reports whether the data directory dir holds anything but a BootstrapMarker, or cannot be read.
func HasControllerData(dir string) bool {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return !strings.Contains(e.Name(), BootstrapMarker) && e.Name() != "lost+found" // including its temporary file
	})
}

// DescribeControllerData says what would be lost with the data directory dir. It opens no file, so the controller may be running.
func DescribeControllerData(dir string) string {
	if !HasControllerData(dir) {
		return dir + " holds no jobs, accounts or history"
	}
	var size int64
	var changed time.Time
	err := fs.WalkDir(os.DirFS(dir), ".", func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		size += info.Size()
		if info.ModTime().After(changed) {
			changed = info.ModTime()
		}
		return nil
	})
	figures := fmt.Sprintf("%.1f MB, last changed %s", float64(size)/(1<<20), changed.Format(time.DateTime))
	if err != nil {
		figures = "size unknown: " + err.Error()
	}
	return fmt.Sprintf("%s holds the jobs, accounts and job history of a cluster (%s), and may be their only copy", dir, figures)
}

// Node returns the daemon settings of the named node.
func (f *File) Node(name string) (Daemon, bool) { return findDaemon(f.Nodes, name) }

// Controller returns the daemon settings of the named controller.
func (f *File) Controller(name string) (Daemon, bool) { return findDaemon(f.Controllers, name) }

func findDaemon(list []Daemon, name string) (Daemon, bool) {
	i := slices.IndexFunc(list, func(d Daemon) bool { return d.Name == name })
	if i < 0 {
		return Daemon{}, false
	}
	return list[i], true
}

// Problem is a single error or warning in a cluster file.
type Problem struct {
	Line int // 1-based; 0 if the problem concerns the whole file
	Text string
}

// Error lists all problems in a cluster file, in line order.
type Error struct {
	Name     string // file name
	Problems []Problem
}

// Error formats each problem on its own line, as "file:line: message".
func (e *Error) Error() string {
	lines := make([]string, len(e.Problems))
	for i, p := range e.Problems {
		lines[i] = e.Name + ": " + p.Text
		if p.Line > 0 {
			lines[i] = fmt.Sprintf("%s:%d: %s", e.Name, p.Line, p.Text)
		}
	}
	return strings.Join(lines, "\n")
}

// Load reads and parses the cluster file at path. It returns either an I/O error or an *Error.
func Load(path string) (*File, error) {
	text, err := scriptfile.ReadClusterFile(path)
	if errors.Is(err, textfile.ErrBinary) { // as after a crash, when a controller falls back on its last valid copy
		return nil, &Error{Name: path, Problems: []Problem{{0, textfile.ErrBinary.Error()}}}
	}
	if err != nil {
		return nil, fmt.Errorf("read cluster file: %w", err)
	}
	return Parse(path, text)
}

// Parse parses and validates the text of a cluster file for a new cluster. Errors are of type *Error and use name as
// the file name. It accepts every file that an existing cluster would.
func Parse(name string, text []byte) (*File, error) {
	return ParseUnder(name, text, settings.RecommendedDefaults)
}

// ParseUnder is like Parse for a cluster that has the given defaults. They apply unless the text chooses its own.
func ParseUnder(name string, text []byte, defaults settings.Defaults) (*File, error) {
	return parseText(name, text, defaults, true)
}

// ParseNext parses a file that is to replace the configuration active.
func ParseNext(name string, text []byte, active *settings.Cluster) (*File, error) {
	resolved, err := ResolveKeep(string(text), active.Source, active.Defaults)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return ParseUnder(name, []byte(resolved), active.Defaults)
}

// ParseAccepted parses a file that the cluster has already accepted under the given defaults, and fails only on invalid
// TOML. An earlier version may have validated less strictly, and its file must still be comparable
// with a new one.
func ParseAccepted(name string, text []byte, defaults settings.Defaults) (*File, error) {
	return parseText(name, text, defaults, false)
}

// ParseDaemons is like ParseAccepted for a caller that needs nothing that depends on the defaults, such as the addresses of daemons.
func ParseDaemons(name string, text []byte) (*File, error) {
	return ParseAccepted(name, text, settings.SlurmDefaults)
}

// StatesDefaults reports whether the file chooses its defaults, so that it means the same in every cluster.
func (f *File) StatesDefaults() bool {
	_, err := ParseDefaults(fmt.Sprint(findSetting(f.settings, defaultsKey).stated))
	return err == nil
}

// ParseDefaults returns the defaults that a word names: recommended or slurm.
func ParseDefaults(word string) (settings.Defaults, error) {
	return enum(settings.RecommendedDefaults, settings.SlurmDefaults)(word)
}

func parseText(name string, text []byte, defaults settings.Defaults, strict bool) (*File, error) {
	raw, err := decodeTOML(name, string(text))
	if err != nil {
		return nil, err
	}
	if strict && len(raw) == 0 {
		return nil, &Error{Name: name, Problems: []Problem{{0, "the file is empty; muster conf init writes a starter file"}}}
	}
	if stated, err := ParseDefaults(fmt.Sprint(raw[defaultsKey])); err == nil { // the decoder reports an unknown word
		defaults = stated
	}
	d := &decoder{lines: scanLines(string(text)), defaults: defaults, assumed: map[string]assumption{}}
	var s schema
	decoded := d.decodeTable("", raw, &s)
	s.Cluster.Defaults = defaults
	findSetting(decoded, defaultsKey).value = defaults.String()
	b := &builder{decoder: d, schema: &s}
	file := b.build()
	if strict && len(d.problems) > 0 {
		slices.SortStableFunc(d.problems, func(a, b Problem) int { return a.Line - b.Line })
		return nil, &Error{Name: name, Problems: withSuspects(d.problems, string(text))}
	}
	file.Cluster.Source = string(text)
	file.Need = d.need
	file.Names = d.names
	file.schema = &s
	file.settings = decoded
	return file, nil
}

// decodeTOML is the only caller of the TOML parser, which has no limits of its own. Errors are of type *Error.
func decodeTOML(name, text string) (map[string]any, error) {
	if line, err := tomltext.CheckLimits(text); err != nil {
		return nil, &Error{Name: name, Problems: []Problem{{line, err.Error()}}}
	}
	values := map[string]any{}
	_, err := toml.Decode(text, &values)
	if p, ok := errors.AsType[toml.ParseError](err); ok {
		return nil, &Error{Name: name, Problems: withSuspects([]Problem{{p.Position.Line, p.Message}}, text)}
	}
	if err != nil {
		return nil, &Error{Name: name, Problems: []Problem{{0, err.Error()}}}
	}
	return values, nil
}

// withSuspects adds to each problem the character on its line that a reader would overlook, if there is one.
func withSuspects(problems []Problem, text string) []Problem {
	lines := strings.Split(text, "\n")
	for i, p := range problems {
		if p.Line < 1 || p.Line > len(lines) {
			continue
		}
		code, _, _ := strings.Cut(strings.TrimSuffix(lines[p.Line-1], "\r"), "#")
		if suspect := textfile.Suspect(code); suspect != "" {
			problems[i].Text += "; the line contains " + suspect
		}
	}
	return problems
}

// Values returns the keys and values of a cluster file as nested maps, without validating them or adding defaults.
func Values(text string) (map[string]any, error) {
	return decodeTOML("cluster file", text)
}
