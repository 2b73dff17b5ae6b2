package api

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
	Kind  string         `wire:"1"`
	Name  string         `wire:"2"`
	First uint64         `wire:"3"`
	Data  []byte         `wire:"4"`
	List  []BackupRecord `wire:"5"`
}

// BackupRecord is one ledger record in its on-disk encoding.
type BackupRecord struct {
	Data []byte `wire:"1"`
}
