package api

import (
	"slices"

	"muster/internal/version"
	"muster/internal/wire"
)

// Kinds of BackupPart, in the order in which they appear in a backup.
const (
	BackupHead   = "head"   // First: Raft index; Name: cluster; Data: current cluster.toml
	BackupState  = "state"  // Data: the next bytes of the serialized snapshot
	BackupLedger = "ledger" // List: consecutive job records; First: number of the first
	BackupBlob   = "blob"   // Data: a job script or environment
	BackupFile   = "file"   // Name, Data: a CA file; added by muster backup
	BackupEnd    = "end"    // Data: SHA-256 of all earlier parts; added by muster backup
)

// BackupOmitted is the kind of a part that is sent but not stored. First is the number of scripts and environments of
// finished jobs that the backup lacks, and that an unreachable controller may have.
const BackupOmitted = "omitted"

// BackupFragment is the kind of the parts that carry a part too large for a frame. Data is the
// next bytes of that part's encoding, and First is the number of bytes that remain after them.
const BackupFragment = "fragment"

// backupFragmentBytes is the length of the data in all but the last fragment of a part.
const backupFragmentBytes = 1 << 20

// SendBackupPart passes the encoding of p to send, in fragments if it does not fit in a frame.
func SendBackupPart(p *BackupPart, send func(chunk []byte) error) error {
	encoded := wire.Encode(nil, p)
	if len(encoded) < MaxFrame {
		return send(encoded)
	}
	left := len(encoded)
	for data := range slices.Chunk(encoded, backupFragmentBytes) {
		left -= len(data)
		if err := send(wire.Encode(nil, &BackupPart{Kind: BackupFragment, First: uint64(left), Data: data})); err != nil {
			return err
		}
	}
	return nil
}

// BackupDecoder reverses SendBackupPart. The zero value is ready to use.
type BackupDecoder struct{ fragments []byte }

// Decode decodes the next chunk of a backup. It returns nil if more fragments are needed to
// complete a part.
func (d *BackupDecoder) Decode(chunk []byte) (*BackupPart, error) {
	p := new(BackupPart)
	if err := wire.Decode(chunk, p); err != nil || p.Kind != BackupFragment {
		return p, err
	}
	d.fragments = append(d.fragments, p.Data...)
	if p.First > 0 {
		return nil, nil
	}
	encoded := d.fragments
	d.fragments = nil
	p = new(BackupPart)
	return p, wire.Decode(encoded, p)
}

// BackupPart is one element of a backup stream. Kind determines which other fields are set.
type BackupPart struct {
	Kind  string         `wire:"1"`
	Name  string         `wire:"2"`
	First uint64         `wire:"3"`
	Data  []byte         `wire:"4"`
	List  []BackupRecord `wire:"5"`

	Version version.Cluster `wire:"6"` // of the cluster; only in the header
}

// BackupRecord is one ledger record in its on-disk encoding.
type BackupRecord struct {
	Data []byte `wire:"1"`
}
