package recovery

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"muster/accounting/ledger"
	"muster/api"
	"muster/api/identity"
	"muster/conf"
	"muster/ctld/store"
	"muster/internal/durable"
	"muster/job"
	"muster/state"
)

// RestoreResult summarizes a restored backup.
type RestoreResult struct {
	Cluster    string
	Index      uint64 // Raft index of the backup
	Jobs       int    // jobs in the state
	Terminated int    // jobs that were running at backup time and were terminated
	Records    uint64 // history records in the ledger
	Certs      bool   // the backup included the certificate authority
}

// Restore creates a single-controller cluster from a backup in dir, which must not exist. It
// writes data, cluster.toml and, if the backup includes the certificate authority, certs.
//
// Jobs that were running at backup time are treated as if their nodes had failed: they are
// requeued if allowed, and otherwise end as NODE_FAIL. On error nothing is left behind.
func Restore(backup io.Reader, dir, name string, log *slog.Logger) (*RestoreResult, error) {
	if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s already exists; restore the backup into a new directory", dir)
	}
	tmp := dir + ".restoring"
	if err := os.Mkdir(tmp, 0o700); err != nil {
		return nil, fmt.Errorf("restore into %s: %w", dir, err)
	}
	r := &restorer{dir: tmp, name: name, log: log, result: &RestoreResult{}}
	err := Read(backup, r.restorePart)
	if err == nil {
		err = r.finish()
	}
	err = errors.Join(err, r.close())
	if err == nil {
		err = os.Chmod(tmp, 0o711) // a non-root controller must be able to traverse it
	}
	if err == nil {
		err = os.Rename(tmp, dir)
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(tmp))
	}
	return r.result, durable.SyncDir(filepath.Dir(dir))
}

// restorer consumes the parts of a backup in order.
type restorer struct {
	dir, name string
	log       *slog.Logger
	result    *RestoreResult
	file      *conf.File
	ledger    *ledger.Ledger
	seed      *store.Seed
	state     *os.File // temporary file that collects the state snapshot
}

func (r *restorer) dataDir() string { return filepath.Join(r.dir, "data") }

func (r *restorer) restorePart(p *api.BackupPart) error {
	if r.file == nil && p.Kind != api.BackupHead {
		return errors.New("backup does not begin with a header")
	}
	switch p.Kind {
	case api.BackupHead:
		return r.restoreHeader(p)
	case api.BackupLedger:
		return r.restoreRecords(p)
	case api.BackupBlob:
		return r.seed.AddBlob(p.Data)
	case api.BackupState:
		_, err := r.state.Write(p.Data)
		return err
	case api.BackupFile:
		return r.restoreCertFile(p)
	}
	return fmt.Errorf("backup contains unknown part %q; it may be from a newer version", p.Kind)
}

func (r *restorer) restoreHeader(p *api.BackupPart) (err error) {
	if r.file, err = conf.ParseAccepted("cluster file of the backup", p.Data); err != nil {
		return err
	}
	d, ok := r.file.Controller(r.name)
	if !ok {
		return fmt.Errorf("controller %q is not in the backup's cluster file; pass one of its [[controller]] names with --name", r.name)
	}
	r.result.Cluster = p.Name
	r.result.Index = p.First
	if err := os.WriteFile(filepath.Join(r.dir, "cluster.toml"), p.Data, 0o644); err != nil {
		return err
	}
	self := store.Member{Name: d.Name, Address: addresses(d)[0], Votes: true}
	if r.seed, err = store.NewSeed(store.Config{Cluster: p.Name, Name: r.name, Dir: r.dataDir(), Members: []store.Member{self}, Log: r.log}); err != nil {
		return err
	}
	if r.ledger, err = ledger.Open(filepath.Join(r.dataDir(), "ledger")); err != nil {
		return err
	}
	r.state, err = os.Create(filepath.Join(r.dir, "state"))
	return err
}

func (r *restorer) restoreRecords(p *api.BackupPart) error {
	var list []ledger.NumberedRecord
	for i, b := range p.List {
		record, err := ledger.Decode(b.Data)
		if err != nil {
			return err
		}
		list = append(list, ledger.NumberedRecord{Number: p.First + uint64(i), Record: record})
	}
	if err := r.ledger.Append(p.First+uint64(len(list))-1, list); err != nil {
		return err
	}
	r.result.Records = r.ledger.Last()
	return nil
}

// restoreCertFile writes one file of the certificate authority. Only its base name is used, to
// prevent path traversal.
func (r *restorer) restoreCertFile(p *api.BackupPart) error {
	certs := filepath.Join(r.dir, "certs")
	if err := os.MkdirAll(certs, 0o700); err != nil {
		return err
	}
	r.result.Certs = true
	return os.WriteFile(filepath.Join(certs, filepath.Base(p.Name)), p.Data, 0o600)
}

// finish seeds the new cluster with the restored state and issues the controller's certificate.
func (r *restorer) finish() error {
	if r.seed == nil {
		return errors.New("backup is empty")
	}
	m := state.New()
	if _, err := r.state.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if err := m.Restore(r.state); err != nil {
		return err
	}
	for j := range m.Snapshot().Jobs() {
		r.result.Jobs++
		if j.State.IsActive() {
			r.result.Terminated++
		}
	}
	if err := failAllNodes(m, r.name); err != nil {
		return err
	}
	if err := r.seed.SetState(m.Snapshot()); err != nil {
		return err
	}
	if !r.result.Certs {
		return nil
	}
	certs := filepath.Join(r.dir, "certs")
	ca, err := identity.LoadAuthority(certs)
	if err != nil {
		return err
	}
	return ca.Issue(certs, identity.Controller, r.name, time.Now())
}

// failAllNodes marks every node down, which ends the running jobs. What happened to them after the
// backup is unknown.
func failAllNodes(m *state.Machine, host string) error {
	c := &state.NodeUnresponsive{Down: true, Reason: "the cluster was restored from a backup"}
	for n := range m.Snapshot().Nodes() {
		c.Nodes = append(c.Nodes, job.NodeID(n.ID))
	}
	e := &state.Entry{Now: m.Snapshot().Now(), Commands: []state.Envelope{state.NewEnvelope(c, state.Actor{Host: host}, state.RequestID{})}}
	_, err := m.Apply(m.Snapshot().Index()+1, e)
	return err
}

func (r *restorer) close() error {
	var errs []error
	if r.ledger != nil {
		errs = append(errs, r.ledger.Close())
	}
	if r.seed != nil {
		errs = append(errs, r.seed.Close())
	}
	if r.state != nil {
		errs = append(errs, r.state.Close(), os.Remove(r.state.Name()))
	}
	return errors.Join(errs...)
}
