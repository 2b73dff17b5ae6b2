package restore

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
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

// Add appends an encoded api.BackupPart, which must fit in a frame; see api.SendBackupPart.
func (b *Writer) Add(part []byte) error {
	if err := checkPartSize(uint64(len(part))); err != nil {
		return err
	}
	frame := binary.LittleEndian.AppendUint32(nil, uint32(len(part)))
	_, err := io.MultiWriter(b.zip, b.sum).Write(append(frame, part...))
	return err
}

// Close writes the checksum and flushes the stream. Read rejects a backup that was not closed.
func (b *Writer) Close() error {
	err := b.Add(wire.Encode(nil, &api.BackupPart{Kind: api.BackupEnd, Data: b.sum.Sum(nil)}))
	return cmp.Or(err, b.zip.Close())
}

// Read passes each part of a backup to f, in order. It fails if the backup is corrupt or
// incomplete, possibly after f has already received parts. If ctx ends, it returns the cause.
func Read(ctx context.Context, r io.Reader, f func(*api.BackupPart) error) error {
	zip, err := gzip.NewReader(bufio.NewReader(r))
	if err != nil {
		return cmp.Or(context.Cause(ctx), fmt.Errorf("not a backup file: %w", err))
	}
	begin := make([]byte, len(magic))
	if _, err := io.ReadFull(zip, begin); err != nil || string(begin) != magic {
		return cmp.Or(context.Cause(ctx), errors.New("not a backup file, or an unsupported backup version"))
	}
	sum := sha256.New()
	var decoder api.BackupDecoder
	for {
		part, frame, err := readPart(zip, &decoder)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			return fmt.Errorf("backup is corrupt or incomplete: %w", err)
		}
		if part != nil && part.Kind == api.BackupEnd {
			if !bytes.Equal(part.Data, sum.Sum(nil)) {
				return errors.New("backup is corrupt: checksum mismatch")
			}
			return nil
		}
		sum.Write(frame)
		if part == nil {
			continue
		}
		if err := f(part); err != nil {
			return err
		}
	}
}

func checkPartSize(size uint64) error {
	if size >= api.MaxFrame {
		return fmt.Errorf("backup part of %d bytes exceeds the size limit", size)
	}
	return nil
}

// readPart reads one frame. The part is nil if the frame is a fragment other than the last.
func readPart(r io.Reader, decoder *api.BackupDecoder) (*api.BackupPart, []byte, error) {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, nil, err
	}
	n := binary.LittleEndian.Uint32(frame)
	if err := checkPartSize(uint64(n)); err != nil {
		return nil, nil, err
	}
	frame = append(frame, make([]byte, n)...)
	if _, err := io.ReadFull(r, frame[4:]); err != nil {
		return nil, nil, err
	}
	p, err := decoder.Decode(frame[4:])
	return p, frame, err
}
