package migrate

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"muster/internal/textfile"
	"muster/slurm/slurmconf"
)

// importCompanionFiles converts the configuration files next to slurm.conf, together with the
// parameters of slurm.conf that refer to them. It needs the nodes.
func (m *migration) importCompanionFiles() error {
	m.noteUnconvertedFiles()
	return errors.Join(m.importIsolation(), m.importScratch(), m.importSlurmdbdConf(), m.importPlugstack())
}

// noteUnconvertedFiles reports the files that have no equivalent. It does not quote them, because some
// contain passwords.
func (m *migration) noteUnconvertedFiles() {
	for _, f := range []struct {
		name   string
		kind   Kind
		reason string
	}{
		{"oci.conf", Changed, "not imported: --container runs OCI bundles with runc, which the nodes need (docs/user/containers.md)"},
		{"scrun.lua", Changed, "there is no scrun; use --container-image (docs/user/containers.md)"},
		{"mpi.conf", Changed, "not imported: Muster's PMIx server has no settings; export the variables of PMIxEnv in a task prolog"},
		{"helpers.conf", Changed, "not imported: features are static, and nodes are never rebooted to change them; list them in [[node]]"},
		{"resources.yaml", Changed, "not imported: there are no hierarchical resources; use licenses or GRES"},
		{"acct_gather.conf", Changed, "not imported: energy is read from RAPL, and --profile writes CSV files beside a job's output (docs/user/gpus.md)"},
		{"burst_buffer.conf", Changed, "not imported: there are no burst buffers; use --stage-in and --stage-out (docs/user/storage.md)"},
	} {
		if text, err := m.readText(f.name); err != nil || len(contentLines(text)) > 0 {
			m.note(f.kind, m.wholeFile(f.name), f.reason)
		}
	}
	for _, script := range [][2]string{{"job_submit.lua", "JobSubmitPlugins"}, {"cli_filter.lua", "CliFilterPlugins"}} {
		_, err := os.Stat(m.slurm.Resolve(script[0]))
		if err == nil && !strings.Contains(m.slurm.Get(script[1]).Value, "lua") {
			m.noteUnneeded(m.wholeFile(script[0]), "Slurm does not run it, because "+script[1]+" does not include lua")
		}
	}
}

// wholeFile returns a Param for a note on a file next to slurm.conf.
func (m *migration) wholeFile(name string) slurmconf.Param {
	return slurmconf.Param{File: m.slurm.Resolve(name)}
}

// readParams returns the parameters of a file in slurm.conf's syntax, in file order. A missing file has
// none.
func (m *migration) readParams(name string) (slurmconf.Line, error) {
	lines, err := m.slurm.ReadCompanion(name)
	return slices.Concat(lines...), err
}

// readText returns the content of a file next to slurm.conf, or "" if the file does not exist.
func (m *migration) readText(name string) (string, error) {
	data, err := textfile.ReadFile(m.slurm.Resolve(name), slurmconf.MaxBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(data), err
}

// readYAML decodes a file next to slurm.conf into the value that into points to, unless the file does not exist. YAML
// would take a pasted space or quote for part of a key or value, so they are replaced first.
func (m *migration) readYAML(name string, into any) error {
	text, err := m.readText(name)
	if err != nil {
		return err
	}
	if err := yaml.Unmarshal([]byte(textfile.Plain(text)), into); err != nil {
		return fmt.Errorf("%s: %w", m.slurm.Resolve(name), err)
	}
	return nil
}

// unknownKeys collects the keys of a YAML mapping for which its struct has no field.
type unknownKeys = map[string]yaml.Node

func (m *migration) noteUnknownKeys(path string, keys unknownKeys) {
	for _, p := range yamlParams(path, keys) {
		m.noteUnknown(p)
	}
}

// contentLine is a line of a file without its comment, split at white space.
type contentLine struct {
	number int
	fields []string
}

// contentLines returns the lines of text that contain more than a comment.
func contentLines(text string) []contentLine {
	var lines []contentLine
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		if fields := strings.Fields(textfile.Spaces(line)); len(fields) > 0 {
			lines = append(lines, contentLine{i + 1, fields})
		}
	}
	return lines
}
