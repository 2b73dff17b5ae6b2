//go:build full

// Package site boots a cluster as a real site runs it: installed from the Debian packages, with users
// in LDAP and their homes on a network file system. It needs root.
//
// The hosts are the controllers c1 to cN, login1, the compute nodes n1 to nN, and ldap. They run SSSD,
// sshd with logind, and Lmod with the module "hello", which provides the command hello. login1 and the
// nodes mount SharedDir through /etc/fstab. To boot a site by hand, use test/framework/hosts/boot.
package site

import (
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"muster/test/framework/hosts"
)

// ConfigFile is the path of cluster.toml on c1.
const ConfigFile = "/etc/muster/cluster.toml"

// serverDir is where every host has Site.dir, which only root can enter. image.sh depends on it.
const serverDir = "/srv/site"

const (
	loginName     = "login1"
	directoryName = "ldap"
	joinOptions   = "--controllers c1:6817"
)

//go:embed image.sh
var imageSetup string

// Config describes a Site.
type Config struct {
	Controllers int // 1 or 3; 0 means 1
	Nodes       int

	// EditConfig, if set, changes the cluster.toml that muster init has generated, before the cluster
	// starts. That file has the partition "main" with all nodes, and the tables [limits] and [policy].
	EditConfig func(generated string) string
	// DeclaredNodes says that EditConfig declares the nodes. Otherwise they are dynamic.
	DeclaredNodes bool
	// Environment maps host names to variables of Muster's daemons there, such as NODED_OPTIONS.
	Environment map[string]map[string]string
	// HostSetup maps host names to bash scripts that run as root on the host's files before its first
	// boot, and before a diskless one.
	HostSetup map[string]string
	// Mounts and WritableMounts are as in hosts.Config. Boot needs the packages at hosts.PackageDir.
	Mounts         map[string]string
	WritableMounts map[string]string
}

// Site is a running cluster and the services around it. Its methods may be called concurrently.
type Site struct {
	Controllers []*Host
	Login       *Host
	Nodes       []*Host
	Directory   *Directory

	dir       string // holds the files of SharedDir, and the settings of the mount helper
	group     *hosts.Group
	nodeToken string
}

// Start boots a site, and removes it when the test ends. It installs hosts.Packages unless cfg mounts
// others. It skips the test if this machine cannot boot hosts.
func Start(t testing.TB, cfg Config) *Site {
	t.Helper()
	hosts.SkipIfUnavailable(t)
	if cfg.Mounts[hosts.PackageDir] == "" {
		mounts := map[string]string{hosts.PackageDir: hosts.Packages(t)}
		maps.Copy(mounts, cfg.Mounts)
		cfg.Mounts = mounts
	}
	s, err := Boot(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		s.group.LogIfFailed(t)
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// Boot boots a site and returns when all its hosts have joined the cluster. The caller must close it.
func Boot(cfg Config) (*Site, error) {
	dir, err := os.MkdirTemp("/var/tmp", "muster-site-")
	if err != nil {
		return nil, err
	}
	s := &Site{dir: dir}
	if err := s.bootHosts(cfg); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	if err := s.Directory.populate(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	if err := s.createCluster(cfg); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Site) bootHosts(cfg Config) (err error) {
	newHost := func(name, setup string) *Host {
		return &Host{site: s, name: name, setup: setup + environmentSetup(cfg.Environment[name]) + cfg.HostSetup[name]}
	}
	for i := range max(cfg.Controllers, 1) {
		s.Controllers = append(s.Controllers, newHost(fmt.Sprintf("c%d", i+1), ""))
	}
	s.Login = newHost(loginName, fstabSetup)
	for i := range cfg.Nodes {
		s.Nodes = append(s.Nodes, newHost(fmt.Sprintf("n%d", i+1), fstabSetup))
	}

	group := hosts.Config{
		Mounts:         cfg.Mounts,
		WritableMounts: map[string]string{serverDir: s.dir},
		DebianPackages: []string{"slapd", "ldap-utils", "sssd-ldap", "sssd-tools", "libnss-sss", "libpam-sss", "libpam-systemd", "lmod", "bindfs"},
		Setup:          imageSetup,
		HostSetup:      map[string]string{directoryName: "systemctl enable directory && systemctl disable sssd"},
	}
	maps.Copy(group.WritableMounts, cfg.WritableMounts)
	for _, dir := range []string{exportDir, mountDelayDir} {
		if err := os.Mkdir(filepath.Join(s.dir, dir), 0o755); err != nil {
			return err
		}
	}
	for _, h := range s.Hosts() {
		group.Names = append(group.Names, h.name)
		group.HostSetup[h.name] = h.setup
		if err := h.DelayMount(0); err != nil {
			return err
		}
	}
	group.Names = append(group.Names, directoryName)
	if s.group, err = hosts.Boot(group); err != nil {
		return err
	}
	for _, h := range s.Hosts() {
		h.Host = s.group.Host(h.name)
	}
	s.Directory = &Directory{server: s.group.Host(directoryName), clients: s.Hosts()}
	return nil
}

// environmentSetup returns a script that gives variables to Muster's services.
func environmentSetup(variables map[string]string) string {
	if len(variables) == 0 {
		return ""
	}
	unit := "[Service]\n"
	for name, value := range variables {
		unit += fmt.Sprintf("Environment=%q\n", name+"="+value)
	}
	return writeFile("/etc/systemd/system/muster-.service.d/site.conf", unit)
}

// writeFile returns a script that writes a text file and creates its directory.
func writeFile(path, text string) string {
	return "install -D -m 644 /dev/stdin " + path + " <<'END-OF-FILE'\n" + strings.TrimSuffix(text, "\n") + "\nEND-OF-FILE\n"
}

// createCluster follows the installation guide.
func (s *Site) createCluster(cfg Config) error {
	c1 := s.Controllers[0]
	generated, err := c1.Run("muster init --name site --no-start >/dev/null && cat " + ConfigFile)
	if err != nil {
		return err
	}
	if cfg.EditConfig != nil {
		if _, err := c1.Run(writeFile(ConfigFile, cfg.EditConfig(generated))); err != nil {
			return err
		}
	}
	if _, err := c1.Run("muster init"); err != nil {
		return err
	}
	for _, c := range s.Controllers[1:] {
		if _, err := s.join("--role controller", c); err != nil {
			return err
		}
	}
	if _, err := s.join("--role login", s.Login); err != nil {
		return err
	}
	options := fmt.Sprintf("--names 'n[1-%d]' --uses 0 --lifetime 24h", len(s.Nodes))
	if !cfg.DeclaredNodes {
		options += " --dynamic"
	}
	s.nodeToken, err = s.join(options, s.Nodes...)
	return err
}

// join creates a token with options of muster token create, joins the hosts with it, and returns it.
func (s *Site) join(tokenOptions string, joining ...*Host) (string, error) {
	out, err := s.Controllers[0].Run("muster token create " + tokenOptions + " 2>/run/token.log || ! cat /run/token.log")
	if err != nil {
		return "", err
	}
	token := strings.TrimSpace(out)
	return token, runOnAll(joining, "echo "+token+" | muster join "+joinOptions)
}

// runOnAll runs a script as root on several hosts at once.
func runOnAll(targets []*Host, script string) error {
	var runs errgroup.Group
	for _, h := range targets {
		runs.Go(func() error {
			_, err := h.Run(script)
			return err
		})
	}
	return runs.Wait()
}

// Hosts returns the controllers, the login host and the nodes.
func (s *Site) Hosts() []*Host { return slices.Concat(s.Controllers, []*Host{s.Login}, s.Nodes) }

// Host returns the one of Hosts with the given name, or nil if there is none.
func (s *Site) Host(name string) *Host {
	for _, h := range s.Hosts() {
		if h.name == name {
			return h
		}
	}
	return nil
}

// Group returns all hosts, including the directory's, and their network.
func (s *Site) Group() *hosts.Group { return s.group }

// Close kills the hosts and removes all their files.
func (s *Site) Close() error { return errors.Join(s.group.Close(), os.RemoveAll(s.dir)) }
