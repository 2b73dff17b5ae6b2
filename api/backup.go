package api

import "muster/internal/wire"

// Kinds of BackupPart, in the order in which they appear in a backup.
const (
	BackupHead   = "head"   // First: Raft index; Name: cluster; Data: current cluster.toml
	BackupLedger = "ledger" // List: consecutive job records; First: number of the first
	BackupBlob   = "blob"   // Data: a job script or environment
	BackupState  = "state"  // Data: the next bytes of the serialized snapshot
	BackupFile   = "file"   // Name, Data: a CA file; added by muster backup
	BackupEnd    = "end"    // Data: SHA-256 of all earlier parts; added by muster backup
)

// BackupPart is one element of a backup stream. Kind determines which other fields are set.
type BackupPart struct {
	Kind  string
	Name  string
	First uint64
	Data  []byte
	List  []BackupRecord
}

// Code implements wire.Message.
func (p *BackupPart) Code(w *wire.Coder) {
	w.String(1, &p.Kind)
	w.String(2, &p.Name)
	w.Uint64(3, &p.First)
	w.Bytes(4, &p.Data)
	wire.Slice(w, 5, &p.List)
}

// BackupRecord is one ledger record in its on-disk encoding.
type BackupRecord struct{ Data []byte }

// Code implements wire.Message.
func (r *BackupRecord) Code(w *wire.Coder) { w.Bytes(1, &r.Data) }
