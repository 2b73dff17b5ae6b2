package migration

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"muster/internal/textfile"
	"muster/slurm/slurmconf"
)

// companionPatterns match the files next to slurm.conf that are exported. Others may be keys.
var companionPatterns = []string{
	"acct_gather.conf", "burst_buffer.conf", "cgroup.conf", "enroot.conf", "gres.conf", "helpers.conf", "job_container.conf", "knl*.conf",
	"mpi.conf", "oci.conf", "plugstack.conf", "plugstack*/*.conf", "slurmdbd.conf", "topology.conf",
	"namespace.yaml", "resources.yaml", "topology.yaml", "*.lua",
}

var (
	// A name after a slash is that of a TRES, as in license/abaqus_token=2.
	passwordRE    = regexp.MustCompile(`(?im)((?:^|[^/\w.-])[\w.-]*(?:pass|password|passwd|secret|token|(?:api|access|secret)[_.-]?key)[ \t]*=[ \t]*)(?:"[^"\n]*"|'[^'\n]*'|\S+)`)
	urlPasswordRE = regexp.MustCompile(`(://[^/\s:@]*:)[^\s/]*@`)
)

// redact replaces the passwords in a configuration file, including those in comments.
func redact(text []byte) []byte {
	return urlPasswordRE.ReplaceAll(passwordRE.ReplaceAll(text, []byte("${1}hidden")), []byte("${1}hidden@"))
}

// exportConfig adds slurm.conf and its companions. A file outside their directory keeps its full path,
// under which slurmconf.Config.Resolve finds it in the copy.
func (e *exporter) exportConfig(context.Context) error {
	path, err := filepath.Abs(cmp.Or(os.Getenv("SLURM_CONF"), e.settings["SLURM_CONF"]))
	if err != nil {
		return err
	}
	config, err := slurmconf.Load(path)
	if err != nil {
		return fmt.Errorf("%w; run the export on Slurm's controller, or set SLURM_CONF", err)
	}
	for _, name := range []string{"cgroup.conf", "gres.conf", "job_container.conf", "slurmdbd.conf", "topology.conf"} {
		if _, err := config.ReadCompanion(name); err != nil { // for its includes
			e.omit("%v", err)
		}
	}
	dir := filepath.Dir(path)
	files := append(config.Files, "/etc/enroot/enroot.conf")
	for _, pattern := range companionPatterns {
		matches, _ := filepath.Glob(filepath.Join(dir, pattern)) // the patterns are valid
		files = append(files, matches...)
	}
	slices.Sort(files)
	for _, file := range slices.Compact(files) {
		text, err := textfile.ReadFile(file, slurmconf.MaxBytes) // redact would miss a password in UTF-16
		if err != nil {
			if !errors.Is(err, fs.ErrNotExist) {
				e.omit("%v", err)
			}
			continue
		}
		name := strings.TrimPrefix(strings.TrimPrefix(file, dir+"/"), "/")
		if file == path {
			name = "slurm.conf"
		}
		if filepath.Ext(name) != ".lua" {
			text = redact(text)
		}
		if err := e.archive.Add(configPrefix+name, bytes.NewReader(text)); err != nil {
			return err
		}
	}
	others, err := os.ReadDir(dir)
	var names []string
	for _, other := range others {
		if !slices.Contains(files, filepath.Join(dir, other.Name())) && !other.IsDir() {
			names = append(names, other.Name())
		}
	}
	if len(names) > 0 {
		e.omit("other files in %s, such as keys and programs: %s", dir, strings.Join(names, ", "))
	}
	if !slices.Contains(files, filepath.Join(dir, "slurmdbd.conf")) {
		e.omit("slurmdbd.conf, which is not in %s; copy it next to the extracted slurm.conf for its PrivateData and purge settings", dir)
	}
	return err
}

// extractConfig writes the archive's configuration files to dir, which must not exist.
func (a *archive) extractConfig(dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	for _, f := range a.entries(configPrefix) {
		name := strings.TrimPrefix(f.Name, configPrefix)
		err := readEntry(f, func(r io.Reader) error {
			text, err := textfile.ReadBytes(r, slurmconf.MaxBytes)
			return errors.Join(err, root.MkdirAll(filepath.Dir(name), 0o755), root.WriteFile(name, text, 0o644))
		})
		if err != nil {
			return err
		}
	}
	return nil
}
