package migrate

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"muster/internal/textfile"
	"muster/slurm/slurmconf"
)

// importPlugstack converts plugstack.conf (spank(8)), which Slurm reads even without PlugStackConfig.
func (m *migration) importPlugstack() error {
	p := m.slurm.Get("PlugStackConfig")
	path := m.slurm.Resolve(cmp.Or(p.Value, "plugstack.conf"))
	if _, err := os.Stat(path); err != nil && p.Value != "" {
		m.noteLost(p, "the file cannot be read; if it lists SPANK plugins other than pyxis, they do not run")
		return nil
	}
	return m.importPlugstackFile(path, map[string]bool{})
}

// importPlugstackFile converts a file and its includes, except for those in visited.
func (m *migration) importPlugstackFile(path string, visited map[string]bool) error {
	if visited[path] {
		return nil
	}
	visited[path] = true
	data, err := textfile.ReadFile(path, slurmconf.MaxBytes)
	if os.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, line := range contentLines(string(data)) {
		p := slurmconf.Param{File: path, Line: line.number}
		line.fields[0] = strings.ToLower(line.fields[0])
		switch {
		case len(line.fields) < 2 || !slices.Contains([]string{"required", "optional", "include"}, line.fields[0]):
			return fmt.Errorf("%s:%d: expected required, optional or include, and a path%s", path, line.number, textfile.Note(line.fields[0]))
		case line.fields[0] == "include":
			p.Name = "include " + line.fields[1]
			if err := m.includePlugstack(p, line.fields[1], visited); err != nil {
				return err
			}
		case strings.Contains(filepath.Base(line.fields[1]), "pyxis"):
			p.Name = filepath.Base(line.fields[1])
			if err := m.importPyxis(p, line.fields[2:]); err != nil {
				return err
			}
		default:
			p.Name = filepath.Base(line.fields[1]) // the arguments may be secrets
			m.noteSPANKPlugin(p, line.fields[0] == "required")
		}
	}
	return nil
}

// includePlugstack converts the files that match the pattern of an include line.
func (m *migration) includePlugstack(p slurmconf.Param, pattern string, visited map[string]bool) error {
	switch {
	case !filepath.IsAbs(pattern):
		pattern = filepath.Join(filepath.Dir(p.File), pattern)
	case strings.Contains(pattern, "*"): // on its own, *.conf would also match the files next to slurm.conf
		pattern = filepath.Join(m.slurm.Resolve(filepath.Dir(pattern)), filepath.Base(pattern))
	default:
		pattern = m.slurm.Resolve(pattern)
	}
	paths, _ := filepath.Glob(pattern) // a malformed pattern matches nothing
	if _, err := os.Stat(filepath.Dir(pattern)); len(paths) == 0 && err != nil {
		m.noteLost(p, "the directory does not exist here; if it lists SPANK plugins other than pyxis, they do not run")
	}
	for _, path := range paths {
		if info, err := os.Stat(path); err != nil || info.IsDir() {
			m.noteLost(slurmconf.Param{File: path}, "the file cannot be read; if it lists SPANK plugins other than pyxis, they do not run")
			continue
		}
		if err := m.importPlugstackFile(path, visited); err != nil {
			return err
		}
	}
	return nil
}

// noteSPANKPlugin reports a plugin other than pyxis. A required plugin can refuse jobs.
func (m *migration) noteSPANKPlugin(p slurmconf.Param, isRequired bool) {
	advice := "define its options with [[option]] and move its work to a prolog"
	switch name := strings.ToLower(p.Name); {
	case strings.Contains(name, "tmp"):
		advice = "jobs have private temporary directories, which [scratch] configures"
	case strings.Contains(name, "x11"):
		advice = "--x11 is built in"
	}
	kind := Changed
	if isRequired {
		kind = NotEnforced
	}
	m.note(kind, p, "SPANK plugins do not run; "+advice)
}

// importPyxis writes [containers] from the arguments of pyxis and from enroot.conf.
func (m *migration) importPyxis(plugin slurmconf.Param, arguments []string) error {
	m.hasPyxis = true
	m.noteCarried(plugin, "the --container options are built in, and [containers] has their defaults; check the requirements of the nodes (docs/admin/containers.md)")
	if err := m.importEnrootConf(plugin); err != nil {
		return err
	}
	for _, argument := range arguments {
		name, value, _ := strings.Cut(argument, "=")
		p := plugin
		p.Name = plugin.Name + " " + name
		p.Value = value
		switch {
		case name == "remap_root":
			m.section("containers").setBool("remap_root", isEnrootTrue(value))
		case name == "execute_entrypoint" && isEnrootTrue(value):
			m.noteLost(p, "an image's entry point runs only with --container-entrypoint; set PYXIS_CONTAINER_ENTRYPOINT=1 in the users' environment")
		case name == "container_scope" && value == "job", name == "epilog" && isEnrootTrue(value):
			m.section("containers").setString("scope", "job")
		case name == "sbatch_support" && !isEnrootTrue(value):
			m.noteLost(p, "sbatch and salloc always accept the --container options")
		case name == "importer":
			m.noteLost(p, "the importer does not run; nodes pull and cache images by themselves")
		case slices.Contains([]string{"runtime_path", "execute_entrypoint", "container_scope", "epilog", "sbatch_support", "use_enroot_load", "use_squashfuse"}, name):
			m.noteUnneeded(p, "the built-in containers need no such setting")
		default:
			m.noteLost(p.WithValue(""), "not imported: unknown argument")
		}
	}
	return nil
}

func isEnrootTrue(value string) bool {
	return slices.Contains([]string{"1", "y", "yes", "true"}, strings.ToLower(value))
}

// importEnrootConf converts enroot's defaults. It looks for enroot.conf next to slurm.conf, and where
// /etc/enroot lies relative to /etc/slurm.
func (m *migration) importEnrootConf(plugin slurmconf.Param) error {
	for _, name := range []string{"enroot.conf", "enroot/enroot.conf", "../enroot/enroot.conf"} {
		text, err := m.readText(name)
		if err != nil {
			return err
		}
		if text != "" {
			m.convertEnrootConf(m.slurm.Resolve(name), text)
			return nil
		}
	}
	m.noteLost(plugin, "enroot.conf was not found, so containers are writable and have the user's home directory; copy it next to slurm.conf and repeat the import, or edit [containers]")
	return nil
}

func (m *migration) convertEnrootConf(path, text string) {
	containers := m.section("containers")
	containers.setBool("mount_home", false) // enroot's defaults
	containers.setBool("writable", false)
	keys := map[string]string{"ENROOT_MOUNT_HOME": "mount_home", "ENROOT_REMAP_ROOT": "remap_root", "ENROOT_ROOTFS_WRITABLE": "writable"}
	for _, line := range contentLines(text) {
		name, value, _ := strings.Cut(strings.Replace(strings.Join(line.fields, " "), "=", " ", 1), " ")
		p := slurmconf.Param{File: path, Line: line.number, Name: name} // values such as proxies may be secrets
		isOn := isEnrootTrue(strings.Trim(textfile.Plain(value), ` ="'`))
		switch {
		case keys[name] != "":
			containers.setBool(keys[name], isOn)
		case name == "ENROOT_ALLOW_HTTP" && isOn:
			m.noteLost(p, "plain HTTP is used only for the registries in insecure_registries in [containers]")
		case strings.HasPrefix(name, "ENROOT_UNSHARE_") && isOn:
			m.noteLost(p, "set the variable in the users' environment, or have jobs request namespaces with --container-unshare")
		case name == "ENROOT_RESTRICT_DEV" && isOn:
			m.noteLost(p, "a container has the devices that its job can open on the node")
		case name == "ENROOT_CACHE_PATH" || name == "ENROOT_DATA_PATH":
			m.noteLost(p, "images and containers are stored below the node's data_dir; set dir and shared_dir in [cache] to use other disks")
		case name == "ENROOT_CONFIG_PATH" || strings.HasPrefix(name, "SSL_CERT_") || strings.HasSuffix(strings.ToLower(name), "_proxy"):
			m.noteLost(p, "not imported: nodes pull images with the job's environment; set the variable there")
		case strings.HasPrefix(name, "ENROOT_"):
			m.noteUnneeded(p, "the built-in containers need no such setting")
		}
	}
	for _, dir := range []string{"mounts.d", "environ.d", "hooks.d"} {
		dir = filepath.Join(filepath.Dir(path), dir)
		if entries, _ := os.ReadDir(dir); len(entries) > 0 { // the directories are optional
			m.noteLost(slurmconf.Param{File: dir}, fmt.Sprintf("its %d files are not used; add your site's mounts to [containers], and export its variables in a task prolog", len(entries)))
		}
	}
}
