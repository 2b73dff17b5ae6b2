package restore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"muster/accounting/ledger"
	"muster/api"
	"muster/conf"
	"muster/ctld/store"
	"muster/internal/version"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// RestoreOptions says which controller to restore, and where to put its files.
type RestoreOptions struct {
	Name string // the controller's name in the backup's cluster file
	// Data is the data directory, which must be missing or empty. "" means the directory that the
	// backup's cluster file names.
	Data string
	// Config is the path of the cluster file. A different file at that path is renamed.
	Config string
	// Certs is the certificate directory. It must be missing or belong to the same cluster.
	Certs string
	// NextJob is the ID of the next job. 0 skips the IDs that may have been assigned since the
	// backup.
	NextJob job.ID
	Log     *slog.Logger
}

// RestoreResult summarizes a restored backup.
type RestoreResult struct {
	Cluster    string
	Index      uint64    // Raft index of the backup
	Time       time.Time // state time of the backup
	Jobs       int       // jobs in the state
	Terminated int       // jobs that were running at backup time and were terminated
	Records    uint64    // history records in the ledger
	NextJob    job.ID    // ID that the next job will get
	Data       string    // the data directory
	OldConfig  string    // new path of the cluster file that was replaced; "" if none was
	Certs      bool      // the backup included the certificate authority
	Others     []Peer    // the other controllers in the cluster file
}

// Peer is a controller that must be added to the restored cluster.
type Peer struct {
	Name    string
	Address string // host:port
}

// Files of the certificate authority in a backup and in a controller's certificate directory.
const (
	caCertFile = "ca.pem"
	caKeyFile  = "ca-key.pem"
)

// Restore creates a single-controller cluster from a backup. It writes the data directory, the
// cluster file and, if the backup includes the certificate authority, the certificates.
//
// Jobs that were running at backup time are treated as if their nodes had failed at that time: they
// are requeued if allowed, and otherwise end as NODE_FAIL. If the backup is rejected, the data does
// not fit or ctx ends, nothing is left behind.
func Restore(ctx context.Context, backup io.Reader, opts RestoreOptions) (*RestoreResult, error) {
	r := &restorer{opts: opts, result: &RestoreResult{}, authority: map[string][]byte{}}
	err := Read(ctx, backup, r.restorePart)
	if err == nil {
		err = r.finish()
	}
	if err := cmp.Or(err, r.close(), context.Cause(ctx)); err != nil {
		return nil, errors.Join(fmt.Errorf("%w; nothing was changed", err), r.discard())
	}
	if err := r.install(); err != nil {
		return nil, errors.Join(err, r.discard())
	}
	return r.result, nil
}

// ReadState returns the state in a backup, converted as Restore converts it. Running jobs are still running in it.
func ReadState(ctx context.Context, backup io.Reader) (*state.Snapshot, error) {
	var head *api.BackupPart
	var snapshot bytes.Buffer
	err := Read(ctx, backup, func(p *api.BackupPart) (err error) {
		switch {
		case head == nil && p.Kind != api.BackupHead:
			return errNoHeader
		case head == nil:
			head = p
			_, err = parseConfig(p)
		case p.Kind == api.BackupState:
			snapshot.Write(p.Data)
		}
		return err
	})
	if err != nil || head == nil {
		return nil, cmp.Or(err, errEmpty)
	}
	m := state.New()
	if err := m.RestoreConverted(&snapshot, converterFor(head.Version)); err != nil {
		return nil, err
	}
	return m.Snapshot(), nil
}

// restorer consumes the parts of a backup in order.
type restorer struct {
	opts      RestoreOptions
	result    *RestoreResult
	version   version.Cluster // of the backup
	file      *conf.File
	config    []byte            // text of the cluster file
	authority map[string][]byte // files of the certificate authority, by name
	created   []string          // directories that did not exist before, innermost first
	staging   string            // directory in which the data is built; "" until it exists
	ledger    *ledger.Ledger
	seed      *store.Seed
	state     *os.File // temporary file that collects the state snapshot
}

func (r *restorer) restorePart(p *api.BackupPart) error {
	if r.file == nil && p.Kind != api.BackupHead {
		return errNoHeader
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
		r.authority[p.Name] = bytes.Clone(p.Data)
		return nil
	}
	return unknownPartError(p)
}

func (r *restorer) restoreHeader(p *api.BackupPart) (err error) {
	if r.file, err = parseConfig(p); err != nil {
		return err
	}
	r.version = p.Version
	d, ok := r.file.Controller(r.opts.Name)
	if !ok {
		return fmt.Errorf("controller %q is not in the backup's cluster file; pass one of its [[controller]] names with --name", r.opts.Name)
	}
	r.result.Cluster = p.Name
	r.result.Index = p.First
	r.result.Data = cmp.Or(r.opts.Data, d.DataDir)
	for _, m := range members(r.file) {
		if m.Name != d.Name {
			r.result.Others = append(r.result.Others, Peer{Name: m.Name, Address: m.Address})
		}
	}
	r.config = bytes.Clone(p.Data)
	if err := r.createStaging(); err != nil {
		return err
	}
	self := store.Member{Name: d.Name, Address: addresses(d)[0], Votes: true}
	if r.seed, err = store.NewSeed(store.Config{Cluster: p.Name, Name: d.Name, Dir: r.staging, Members: []store.Member{self}, Log: r.opts.Log}); err != nil {
		return err
	}
	if r.ledger, err = ledger.Open(filepath.Join(r.staging, "ledger")); err != nil {
		return err
	}
	r.state, err = os.Create(filepath.Join(r.staging, "state"))
	return err
}

func (r *restorer) restoreRecords(p *api.BackupPart) error {
	var list []ledger.NumberedRecord
	for i, b := range p.List {
		record, err := decodeHistory(r.version, b.Data)
		if err != nil {
			return fmt.Errorf("history record %d: %w", p.First+uint64(i), err)
		}
		list = append(list, ledger.NumberedRecord{Number: p.First + uint64(i), Record: record})
	}
	if err := r.ledger.Append(p.First+uint64(len(list))-1, list); err != nil {
		return err
	}
	r.result.Records = r.ledger.Last()
	return nil
}

// finish seeds the new cluster with the restored state.
func (r *restorer) finish() error {
	if r.seed == nil {
		return errEmpty
	}
	m := state.New()
	if _, err := r.state.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if err := m.RestoreConverted(r.state, converterFor(r.version)); err != nil {
		return err
	}
	for j := range m.Snapshot().Jobs() {
		r.result.Jobs++
		if j.State.IsActive() {
			r.result.Terminated++
		}
	}
	snap := m.Snapshot()
	r.result.Time = snap.Now().Std()
	now := time.Now()
	r.result.NextJob = nextJobID(snap, r.opts.NextJob, now)
	// What happened to the running jobs after the backup is unknown, so all nodes that exist count as failed.
	down := &state.NodeUnresponsive{Down: true}
	for n := range snap.Nodes() {
		if n.State != partition.NodeFuture || snap.NodeUse(n.ID) != nil {
			down.Nodes = append(down.Nodes, n.ID)
		}
	}
	skip := &state.Recover{NextJob: r.result.NextJob, RestoreID: uint64(now.UnixNano())}
	if err := applyOffline(m, snap.Index()+1, r.opts.Name, down, skip); err != nil {
		return err
	}
	return r.seed.SetState(m.Snapshot())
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
