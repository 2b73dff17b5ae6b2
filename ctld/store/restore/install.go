package restore

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"muster/api/identity"
	"muster/conf"
	"muster/internal/atomicfile"
	"muster/internal/sharedpath"
)

// createStaging checks that the data directory is unused, and creates the staging directory.
func (r *restorer) createStaging() error {
	data := r.result.Data
	entries, err := os.ReadDir(data)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if e.Name() != "lost+found" {
			return fmt.Errorf("the data directory already exists and is not empty: %s; "+
				"if it is intact, use muster controllers recover instead; otherwise stop the controller and move the directory away", conf.DescribeControllerData(data))
		}
	}
	for dir := data; !exists(dir); dir = filepath.Dir(dir) {
		r.created = append(r.created, dir)
	}
	if err := sharedpath.MkdirAll(filepath.Dir(data), 0o755); err != nil { // a non-root controller must be able to traverse it
		return err
	}
	r.staging = filepath.Join(data, conf.RestoreDir)
	return sharedpath.MkdirAll(r.staging, 0o700)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// discard removes the staged data, and the directories created for it unless they hold other files.
func (r *restorer) discard() error {
	err := os.RemoveAll(r.staging)
	for _, dir := range r.created {
		os.Remove(dir)
	}
	return err
}

// install puts the certificates, the cluster file and the staged data in their places.
func (r *restorer) install() error {
	if err := r.installCerts(); err != nil {
		return err
	}
	if err := r.installConfig(); err != nil {
		return err
	}
	entries, err := os.ReadDir(r.staging)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := os.Rename(filepath.Join(r.staging, e.Name()), filepath.Join(r.result.Data, e.Name())); err != nil {
			return err
		}
	}
	return errors.Join(os.Remove(r.staging), atomicfile.SyncDir(r.result.Data), atomicfile.SyncDir(filepath.Dir(r.result.Data)))
}

// installCerts writes the certificate authority, and issues the controller's certificate unless
// the directory has it already.
func (r *restorer) installCerts() error {
	if len(r.authority) == 0 {
		return nil
	}
	r.result.Certs = true
	dir := r.opts.Certs
	if old, err := os.ReadFile(filepath.Join(dir, caCertFile)); err == nil && !bytes.Equal(old, r.authority[caCertFile]) {
		return fmt.Errorf("%s belongs to a different certificate authority than the backup, and holds the keys of another cluster; if that one is not needed, move the directory away", dir)
	}
	existing, err := identity.Load(dir)
	hasCert := err == nil
	if hasCert && (existing.Role != identity.Controller || existing.Name != r.opts.Name) {
		return fmt.Errorf("the certificate in %s belongs to %s, not to controller %q; move the directory away", dir, existing, r.opts.Name)
	}
	if err := errors.Join(sharedpath.MkdirAll(filepath.Dir(dir), 0o755), sharedpath.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	for _, name := range []string{caCertFile, caKeyFile} {
		path := filepath.Join(dir, name)
		if hasContents(path, r.authority[name]) {
			continue
		}
		if err := atomicfile.WriteDurably(path, r.authority[name], 0o600); err != nil {
			return err
		}
	}
	if hasCert {
		return nil
	}
	ca, err := identity.LoadAuthority(dir)
	if err != nil {
		return err
	}
	return ca.Issue(dir, identity.Controller, r.opts.Name, time.Now())
}

// installConfig writes the backup's cluster file, keeping a different one under another name.
func (r *restorer) installConfig() error {
	path := r.opts.Config
	if hasContents(path, r.config) {
		return nil
	}
	if err := sharedpath.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if !exists(path) {
		return atomicfile.WriteDurably(path, r.config, 0o644)
	}
	r.result.OldConfig = path + ".before-restore-" + time.Now().Format("20060102T150405")
	if err := os.Rename(path, r.result.OldConfig); err != nil {
		return err
	}
	if err := atomicfile.WriteDurably(path, r.config, 0o644); err != nil {
		return errors.Join(err, os.Rename(r.result.OldConfig, path))
	}
	return nil
}

func hasContents(path string, want []byte) bool {
	data, err := os.ReadFile(path)
	return err == nil && bytes.Equal(data, want)
}
