package restore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"

	"muster/api"
	"muster/conf"
	"muster/internal/version"
	"muster/state"
)

// Verify returns an error unless this build can decode all of a backup: its configuration, every history record, the
// state and the certificate authority. It writes nothing, and needs far less memory than the state.
func Verify(ctx context.Context, backup io.Reader) error {
	snapshot, w := io.Pipe()
	var head *api.BackupPart
	verified := make(chan error, 1)
	authority := map[string][]byte{}
	readErr := Read(ctx, backup, func(p *api.BackupPart) error {
		switch {
		case head == nil && p.Kind != api.BackupHead:
			return errNoHeader
		case head == nil:
			head = p
			go func() {
				err := state.VerifyConverted(snapshot, converterFor(head.Version))
				snapshot.CloseWithError(err)
				verified <- err
			}()
		case p.Kind == api.BackupFile:
			authority[p.Name] = bytes.Clone(p.Data)
		}
		return verifyPart(head.Version, p, w)
	})
	w.Close()
	if head == nil {
		return cmp.Or(readErr, errEmpty)
	}
	if readErr == nil {
		readErr = verifyAuthority(authority)
	}
	return cmp.Or(readErr, <-verified)
}

var (
	errNoHeader = errors.New("backup does not begin with a header")
	errEmpty    = errors.New("backup is empty")
)

// verifyAuthority checks the files of the certificate authority, if the backup has them.
func verifyAuthority(files map[string][]byte) error {
	if len(files) == 0 {
		return nil
	}
	if _, err := tls.X509KeyPair(files[caCertFile], files[caKeyFile]); err != nil {
		return fmt.Errorf("%s or %s is damaged: %w", caCertFile, caKeyFile, err)
	}
	return nil
}

func verifyPart(v version.Cluster, p *api.BackupPart, snapshot io.Writer) (err error) {
	switch p.Kind {
	case api.BackupHead:
		_, err = parseConfig(p)
	case api.BackupLedger:
		for i, record := range p.List {
			if _, err := decodeHistory(v, record.Data); err != nil {
				return fmt.Errorf("history record %d: %w", p.First+uint64(i), err)
			}
		}
	case api.BackupState:
		_, err = snapshot.Write(p.Data)
	case api.BackupBlob, api.BackupFile:
	default:
		err = unknownPartError(p)
	}
	return err
}

// parseConfig returns the cluster file in the header of a backup, if this build supports the backup's version.
func parseConfig(head *api.BackupPart) (*conf.File, error) {
	if err := head.Version.Check(); err != nil {
		return nil, fmt.Errorf("cannot read the backup: %w", err)
	}
	return conf.ParseDaemons("cluster file of the backup", head.Data)
}

func unknownPartError(p *api.BackupPart) error {
	return fmt.Errorf("backup contains unknown part %q; it may be from a newer version", p.Kind)
}
