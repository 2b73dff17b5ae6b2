package migrate

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"muster/internal/hostlist"
	"muster/slurm/slurmconf"
)

// importScratch converts the configuration of the namespace plugin into [scratch]. It needs the nodes.
func (m *migration) importScratch() error {
	plugin := m.slurm.Get("NamespaceType")
	if !plugin.IsSet() {
		plugin = m.slurm.Get("JobContainerType")
	}
	var lines []slurmconf.Line
	var err error
	switch pluginName(plugin.Value) {
	case "tmpfs":
		lines, err = m.slurm.ReadCompanion("job_container.conf")
	case "linux":
		lines, err = m.readNamespaceYAML()
	default:
		m.noteUnusedNamespaceFiles(plugin)
		return nil
	}
	if err != nil {
		return err
	}
	var defaults slurmconf.Line
	var nodeLines []slurmconf.Line
	for _, line := range lines {
		if line[0].Is("NodeName") {
			nodeLines = append(nodeLines, line)
		} else {
			defaults = append(defaults, line...)
		}
	}
	m.importScratchDefaults(defaults)
	for _, line := range nodeLines {
		m.importNodeScratch(line)
	}
	m.importPrivateDirs(plugin, defaults, nodeLines)
	for _, p := range slices.Concat(lines...) {
		findRule(namespaceRules(), p.Name)(m, p)
	}
	return nil
}

func (m *migration) noteUnusedNamespaceFiles(plugin slurmconf.Param) {
	if plugin.IsSet() {
		changed("Muster has no such plugin; [scratch] gives jobs private directories")(m, plugin)
	}
	for _, name := range []string{"job_container.conf", "namespace.yaml"} {
		if text, _ := m.readText(name); text != "" { // an unused file need not be readable
			m.noteUnneeded(m.wholeFile(name), "Slurm does not read it without NamespaceType; [scratch] gives jobs private directories")
		}
	}
}

// namespaceRules covers the parameters of job_container.conf(5) and the keys of namespace.yaml(5).
func namespaceRules() []rule {
	return []rule{
		{"NodeName BasePath base_path Dirs", skip},
		{"AutoBasePath auto_base_path", changed("Muster does not create the base directory; create it on every node")},
		{"Shared disable_bpf_token CloneNSScript_Wait CloneNSEpilog_Wait clone_ns_script_wait clone_ns_epilog_wait", unneeded("[scratch] needs no such setting")},
		{"InitScript CloneNSScript CloneNSEpilog init_script clone_ns_script clone_ns_epilog user_ns_script",
			changed("the script does not run; move its work to a prolog or epilog")},
		{"clone_ns_flags", func(m *migration, p slurmconf.Param) {
			if hasItem(p, "CLONE_NEWPID", "CLONE_NEWUSER") {
				m.noteAccess(p, "jobs get no PID or user namespace, so they can see other processes on the node")
			}
		}},
		{"dir_confs", changed("the directories are private, but all lie below the base directory and have no mount options of their own")},
		{"*", func(m *migration, p slurmconf.Param) {
			m.noteLost(p.WithValue(""), "not imported: [scratch] has no such setting")
		}},
	}
}

// basePath returns the parameter of a line that holds the base path, in either file's spelling.
func basePath(line slurmconf.Line) slurmconf.Param {
	return cmp.Or(line.Get("BasePath"), line.Get("base_path"))
}

// scratchBase returns a base path without the components from the first %h or %n on. Muster creates a
// subdirectory for each node by itself.
func scratchBase(path string) string {
	if before, _, hasPattern := strings.Cut(path, "%"); hasPattern {
		return filepath.Dir(before)
	}
	return filepath.Clean(path)
}

// importScratchDefaults writes the base directory for all nodes.
func (m *migration) importScratchDefaults(defaults slurmconf.Line) {
	if p := basePath(defaults); !isNone(p.Value) {
		m.trySet(p, "scratch", "base", stringLiteral(scratchBase(p.Value)))
	}
}

// importNodeScratch sets the base directory of the [[node]] tables that a NodeName line covers.
func (m *migration) importNodeScratch(line slurmconf.Line) {
	p := basePath(line)
	if !p.IsSet() {
		return
	}
	base := "none"
	if !isNone(p.Value) {
		base = scratchBase(p.Value)
	}
	names, _ := hostlist.Expand(line[0].Value) // an invalid list names no nodes
	isListed := map[string]bool{}
	for _, name := range names {
		isListed[name] = true
	}
	for _, t := range m.tablesOf("node") {
		group, _ := hostlist.Expand(t.getString("names")) // written from valid names
		others := slices.DeleteFunc(slices.Clone(group), func(name string) bool { return isListed[name] })
		switch {
		case len(others) == 0:
			t.setString("scratch", base)
		case len(others) < len(group):
			m.noteAccess(p, fmt.Sprintf("applies to only some of the nodes %s; split their [[node]] table and set scratch in it", t.getString("names")))
		}
	}
}

// importPrivateDirs writes the private directories. Muster has a single list for all nodes, so it gets
// the union of Slurm's lists. If the site has none, Muster's default applies, which includes Slurm's.
func (m *migration) importPrivateDirs(plugin slurmconf.Param, defaults slurmconf.Line, nodeLines []slurmconf.Line) {
	privateDirs := func(line slurmconf.Line) slurmconf.Param { return cmp.Or(line.Get("dir_confs"), line.Get("Dirs")) }
	if !privateDirs(defaults).IsSet() && !slices.ContainsFunc(nodeLines, func(l slurmconf.Line) bool { return privateDirs(l).IsSet() }) {
		return
	}
	sources := []slurmconf.Param{cmp.Or(privateDirs(defaults), plugin.WithValue("/tmp,/dev/shm"))}
	for _, line := range nodeLines {
		if p := privateDirs(line); p.IsSet() && p.Value != sources[0].Value {
			sources = append(sources, p)
			m.noteLost(p, "all nodes have the same private directories, which include these")
		}
	}
	var dirs []string
	for _, p := range sources {
		for _, dir := range p.List() {
			extended := append(slices.Clone(dirs), filepath.Clean(dir))
			switch {
			case strings.Contains(dir, "%"):
				m.noteAccess(p.WithValue(dir), "a private directory cannot contain a pattern; add its parent to private in [scratch]")
			case !slices.Contains(dirs, filepath.Clean(dir)) && m.trySet(p.WithValue(dir), "scratch", "private", listLiteral(extended)):
				dirs = extended
			}
		}
	}
}

// readNamespaceYAML returns namespace.yaml(5) in the shape of job_container.conf: a line with the
// defaults, and a line that starts with NodeName for each group of nodes.
func (m *migration) readNamespaceYAML() ([]slurmconf.Line, error) {
	const name = "namespace.yaml"
	var file struct {
		Defaults  map[string]yaml.Node
		NodeConfs []struct {
			Nodes   yaml.Node
			Options map[string]yaml.Node
			Unknown unknownKeys `yaml:",inline"`
		} `yaml:"node_confs"`
		Unknown unknownKeys `yaml:",inline"`
	}
	path := m.slurm.Resolve(name)
	if err := m.readYAML(name, &file); err != nil {
		return nil, err
	}
	m.noteUnknownKeys(path, file.Unknown)
	var lines []slurmconf.Line
	if len(file.Defaults) > 0 {
		lines = append(lines, yamlParams(path, file.Defaults))
	}
	for _, c := range file.NodeConfs {
		m.noteUnknownKeys(path, c.Unknown)
		nodes := yamlParams(path, map[string]yaml.Node{"NodeName": c.Nodes})
		lines = append(lines, append(nodes, yamlParams(path, c.Options)...))
	}
	return lines, nil
}

// yamlParams returns the keys of a YAML mapping as parameters. A sequence becomes a comma-separated
// list. For dir_confs, whose items are mappings, the list holds their paths.
func yamlParams(path string, mapping map[string]yaml.Node) slurmconf.Line {
	var line slurmconf.Line
	for _, key := range slices.Sorted(maps.Keys(mapping)) {
		node := mapping[key]
		values := []string{node.Value}
		if node.Kind == yaml.SequenceNode {
			values = nil
			for _, item := range node.Content {
				var dir struct{ Path string }
				if item.Decode(&dir) != nil {
					dir.Path = item.Value
				}
				values = append(values, dir.Path)
			}
		}
		line = append(line, slurmconf.Param{File: path, Line: node.Line, Name: key, Value: strings.Join(values, ",")})
	}
	return line
}
