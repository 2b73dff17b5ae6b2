package setup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"muster/conf"
	"muster/conf/scriptfile"
	"muster/internal/nss"
	"muster/slurm/migrate"
)

const (
	// serviceUser is the system user that the package creates.
	serviceUser = "muster"
	// defaultMaxNodeCount is the limit on dynamic nodes in a generated cluster file.
	defaultMaxNodeCount = 10_000
)

// clusterFile returns the host's cluster file, or the one that the options describe if it has none.
func (h *Host) clusterFile(o *InitOptions) (*conf.File, error) {
	path := h.Layout.Config
	existing, err := scriptfile.ReadClusterFile(path)
	exists := !errors.Is(err, fs.ErrNotExist)
	if exists && err != nil {
		return nil, err
	}
	text := existing
	if !exists || o.Config != "" || o.Import != "" {
		text, err = h.newClusterText(o)
		if err != nil {
			return nil, err
		}
	}
	if exists && !bytes.Equal(text, existing) {
		return nil, errConfigExists(path)
	}
	file, invalid := conf.Parse(path, text)
	if invalid == nil {
		if err := o.checkAgainst(file, path); err != nil {
			return nil, err
		}
	}
	// An invalid import is saved so that the administrator can repair it.
	if !exists && invalid != nil && o.Import != "" {
		if err := h.update(path, text); err != nil {
			return nil, err
		}
		h.printf("Wrote %s.", path)
	}
	if invalid != nil && (exists || o.Import != "") {
		return nil, fmt.Errorf("%w\ncorrect %s, then run muster init without --import or --conf", invalid, path)
	}
	return file, invalid
}

func errConfigExists(path string) error {
	return fmt.Errorf("%s exists and differs from the options; omit them to use that file, or move it away", path)
}

// checkAgainst returns an error if file contradicts the options or cannot start on this host.
func (o *InitOptions) checkAgainst(file *conf.File, path string) error {
	self, ok := o.findSelf(file)
	if !ok {
		return fmt.Errorf("%s has no [[controller]] named %s; add it, or name this host's table with --controller", cmp.Or(o.Config, path), o.Controller)
	}
	if o.Name != "" && o.Name != file.Cluster.Name {
		return fmt.Errorf("%s names the cluster %s, and a cluster cannot be renamed once it has started; omit --name", path, file.Cluster.Name)
	}
	if o.Lab && !file.Cluster.Access.SubmitOnNodes {
		return fmt.Errorf("--lab changes only a generated file; use --node instead, and set submit_on_nodes = true under [access] in %s", path)
	}
	otherNodePort := o.NodePort != 0 && slices.ContainsFunc(file.Nodes, func(n conf.Daemon) bool { return n.Port != o.NodePort })
	if otherNodePort || conflicts(self, &Options{Address: o.Address, Port: o.Port, HTTPPort: o.HTTPPort}) {
		return errConfigExists(path)
	}
	return nil
}

// findSelf returns the [[controller]] table that has this host's name as its name or an address.
func (o *InitOptions) findSelf(file *conf.File) (conf.Daemon, bool) {
	if self, ok := file.Controller(o.Controller); ok {
		return self, true
	}
	for _, c := range file.Controllers {
		isThisHost := func(name string) bool { return name == o.Controller || strings.HasPrefix(name, o.Controller+".") }
		if isThisHost(c.Name) || slices.ContainsFunc(c.Addresses, isThisHost) {
			return c, true
		}
	}
	return conf.Daemon{}, false
}

// newClusterText returns the generated, given or imported cluster file with the options applied.
func (h *Host) newClusterText(o *InitOptions) ([]byte, error) {
	self := conf.Daemon{Name: o.Controller, Addresses: []string{cmp.Or(o.Address, o.Controller)}}
	var text string
	var err error
	switch {
	case o.Import != "":
		text, err = h.importedText(o, self)
	case o.Config != "":
		text, err = givenText(o.Config, self)
	default:
		text, err = starterText(self, o)
	}
	if err != nil {
		return nil, err
	}
	if o.Name != "" {
		text = conf.SetString(text, "name", o.Name)
	}
	if o.Port != 0 {
		text = conf.SetPort(text, "controller", "port", o.Port)
	}
	if o.HTTPPort != 0 {
		text = conf.SetPort(text, "controller", "http_port", o.HTTPPort)
	}
	if o.NodePort != 0 {
		text = conf.SetPort(text, "node", "port", o.NodePort)
	}
	return []byte(text), nil
}

func starterText(self conf.Daemon, o *InitOptions) (string, error) {
	starter := conf.Starter{
		Name:          "cluster",
		TimeZone:      conf.HostZone(),
		Controllers:   []conf.Daemon{self},
		MaxNodeCount:  defaultMaxNodeCount,
		SubmitOnNodes: o.Lab,
		User:          defaultUser(),
	}
	if os.Geteuid() != 0 {
		me, err := nss.System{}.CurrentUser(context.Background())
		if err != nil {
			return "", err
		}
		starter.Administrators = []string{me.Name}
	}
	var text strings.Builder
	err := conf.Init(&text, starter)
	return text.String(), err
}

// givenText returns the cluster file at path. If it lists no controller, self is added.
func givenText(path string, self conf.Daemon) (string, error) {
	file, err := conf.Load(path)
	if err != nil {
		return "", err
	}
	if !file.DeclaresControllers() {
		return conf.WithOnlyController(file.Cluster.Source, self), nil
	}
	return file.Cluster.Source, nil
}

// importedText converts a slurm.conf, prints the report, and adapts the result to this host.
func (h *Host) importedText(o *InitOptions, self conf.Daemon) (string, error) {
	result, err := migrate.FromSlurm(o.Import, conf.HostZone())
	if result == nil {
		return "", err
	}
	if err := result.WriteReport(h.Out, true); err != nil {
		return "", err
	}
	text := string(result.File)
	file, err := conf.ParseDaemons(o.Import, result.File)
	if err != nil {
		return "", err
	}
	if _, ok := o.findSelf(file); !ok || o.Address != "" {
		h.printf("Using %s as the only controller, in place of the SlurmctldHost entries.", self.Name)
		text = conf.WithOnlyController(text, self)
	}
	fallback := defaultUser()
	if os.Geteuid() != 0 {
		// As the controllers' user, the caller is an administrator and can finish the setup.
		me, err := nss.System{}.CurrentUser(context.Background())
		if err != nil {
			return "", err
		}
		fallback = me.Name
	}
	switch {
	case file.User != "" && !userExists(file.User):
		h.printf("SlurmUser %s does not exist on this host, so the controllers run as %s.", file.User, cmp.Or(fallback, "the user that starts them"))
		text = conf.SetString(text, "user", fallback)
	case file.User == "" && os.Geteuid() != 0:
		h.printf("This command does not run as root, so the controllers run as %s.", fallback)
		text = conf.SetString(text, "user", fallback)
	}
	return text, nil
}

// defaultUser returns the user that controllers should switch to, or "" if they cannot.
func defaultUser() string {
	if os.Geteuid() == 0 && userExists(serviceUser) {
		return serviceUser
	}
	return ""
}

func userExists(name string) bool {
	_, err := nss.System{}.UserByName(context.Background(), name)
	return !errors.Is(err, nss.ErrUnknown)
}
