package opt

import (
	"encoding/base64"
	"fmt"
	"strings"

	"muster/internal/wire"
	"muster/job"
)

const snapshotNote = "see [Run the code that you submitted](../user/snapshots.md)"

// SnapshotMode is the effect of --snapshot and --no-snapshot.
type SnapshotMode uint8

// Snapshot modes.
const (
	SnapshotDefault SnapshotMode = iota // neither was given
	SnapshotOff
	SnapshotOn
	SnapshotNoBind // --snapshot=nobind
)

// IsOn reports whether the job asks for a snapshot.
func (m SnapshotMode) IsOn() bool { return m >= SnapshotOn }

func setSnapshot(o *Options, v string) error {
	switch v = strings.ToLower(v); {
	case v == "nobind":
		o.Client.Snapshot = SnapshotNoBind
	case v == "", o.from == FromEnvironment && isEnvTrue(v):
		o.Client.Snapshot = SnapshotOn
	case o.from == FromEnvironment && (v == "0" || v == "no"):
		o.Client.Snapshot = SnapshotOff
	default:
		return &Error{Text: "Invalid --snapshot specification", Hint: "give --snapshot without a value, --snapshot=nobind or --no-snapshot", Code: 255}
	}
	return nil
}

// RefuseSnapshot returns an error if the options ask for a snapshot, which the named way of submitting cannot take.
func (o *Options) RefuseSnapshot(where string) error {
	if !o.Client.Snapshot.IsOn() || o.SetFrom("snapshot") == FromEnvironment { // that variable is meant for sbatch
		return nil
	}
	return fmt.Errorf("--snapshot does not work %s; remove it, or add --no-snapshot to run the files as they are then", where)
}

// EncodeSnapshot returns the value of job.SnapshotVariable.
func EncodeSnapshot(s *job.Snapshot) string {
	return base64.RawURLEncoding.EncodeToString(wire.Encode(nil, s))
}

// DecodeSnapshot is the inverse of EncodeSnapshot.
func DecodeSnapshot(value string) (*job.Snapshot, error) {
	s := new(job.Snapshot)
	data, err := base64.RawURLEncoding.DecodeString(value)
	if err == nil {
		err = wire.Decode(data, s)
	}
	if err == nil {
		err = s.Validate()
	}
	if err != nil {
		return nil, fmt.Errorf("the variable %s is damaged: %w; unset it, or add --no-snapshot", job.SnapshotVariable, err)
	}
	return s, nil
}
