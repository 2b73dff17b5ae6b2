package recovery

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"

	"muster/api"
	"muster/internal/wire"
)

// magic is the first line of a backup after decompression.
const magic = "muster backup 1\n"

// maxPartSize is the maximum size of one backup part, in bytes.
const maxPartSize = 256 << 20

// Writer writes a backup file: a gzip stream of length-prefixed parts followed by a SHA-256
// checksum.
type Writer struct {
	zip *gzip.Writer
	sum hash.Hash
}

// NewWriter starts a backup on w.
func NewWriter(w io.Writer) (*Writer, error) {
	b := &Writer{zip: gzip.NewWriter(w), sum: sha256.New()}
	_, err := io.WriteString(b.zip, magic)
	return b, err
}

// Add appends an encoded api.BackupPart.
func (b *Writer) Add(part []byte) error {
	frame := binary.LittleEndian.AppendUint32(nil, uint32(len(part)))
	_, err := io.MultiWriter(b.zip, b.sum).Write(append(frame, part...))
	return err
}

// Close writes the checksum and flushes the stream. Read rejects a backup that was not closed.
func (b *Writer) Close() error {
	err := b.Add(wire.Encode(nil, &api.BackupPart{Kind: api.BackupEnd, Data: b.sum.Sum(nil)}))
	return errors.Join(err, b.zip.Close())
}

// Read passes each part of a backup to f, in order. It fails if the backup is corrupt or
// incomplete, possibly after f has already received parts.
func Read(r io.Reader, f func(*api.BackupPart) error) error {
	zip, err := gzip.NewReader(bufio.NewReader(r))
	if err != nil {
		return fmt.Errorf("not a backup file: %w", err)
	}
	begin := make([]byte, len(magic))
	if _, err := io.ReadFull(zip, begin); err != nil || string(begin) != magic {
		return errors.New("not a backup file, or an unsupported backup version")
	}
	sum := sha256.New()
	for {
		part, frame, err := readPart(zip)
		if err != nil {
			return fmt.Errorf("backup is corrupt or incomplete: %w", err)
		}
		if part.Kind == api.BackupEnd {
			if !bytes.Equal(part.Data, sum.Sum(nil)) {
				return errors.New("backup is corrupt: checksum mismatch")
			}
			return nil
		}
		sum.Write(frame)
		if err := f(part); err != nil {
			return err
		}
	}
}

func readPart(r io.Reader) (*api.BackupPart, []byte, error) {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, nil, err
	}
	n := binary.LittleEndian.Uint32(frame)
	if n > maxPartSize {
		return nil, nil, fmt.Errorf("part of %d bytes exceeds the size limit", n)
	}
	frame = append(frame, make([]byte, n)...)
	if _, err := io.ReadFull(r, frame[4:]); err != nil {
		return nil, nil, err
	}
	p := new(api.BackupPart)
	return p, frame, wire.Decode(frame[4:], p)
}
