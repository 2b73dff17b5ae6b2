package image

import (
	"context"
	"errors"
	"fmt"
	"io"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"muster/internal/retry"
)

// download reads a blob over as many connections as it takes, so that the digest check and the unpacker see one stream.
// Each Read has the whole budget of retries, so only a download without progress runs out of it.
type download struct {
	ctx       context.Context
	endpoints *endpoints
	desc      v1.Descriptor

	offset  int64     // bytes that Read has returned
	body    *blobBody // nil between connections
	start   int64     // the offset at which body began
	mirror  *mirror   // the source of body; nil for the registry
	mirrors []*mirror // all that have been a source
}

// openBlob implements blobSource.
func (e *endpoints) openBlob(ctx context.Context, desc v1.Descriptor) (io.ReadCloser, error) {
	d := &download{ctx: ctx, endpoints: e, desc: desc}
	if err := d.connect(); err != nil {
		return nil, err
	}
	return verifyBlob(d, desc.Digest, desc.Size, d.explain)
}

func (d *download) connect() (err error) {
	d.start = d.offset
	d.mirror, err = d.endpoints.try(d.ctx, func(c *client) (err error) {
		d.body, err = c.openBlob(d.ctx, d.desc.Digest, d.offset)
		return err
	})
	if d.mirror != nil {
		d.mirrors = append(d.mirrors, d.mirror)
	}
	return err
}

func (d *download) Read(p []byte) (n int, err error) {
	err = d.endpoints.retries.Do(d.ctx, func() (err error) {
		n, err = d.read(p)
		return err
	})
	if retry.IsTransient(err) && d.ctx.Err() == nil {
		err = errors.New(err.Error()) // it has had its retries
	}
	return n, err
}

// read is one try of Read. A connection that breaks after it has brought new bytes is no failure.
func (d *download) read(p []byte) (int, error) {
	for {
		if d.body == nil {
			if err := d.connect(); err != nil {
				return 0, err
			}
		}
		n, err := d.body.Read(p)
		d.offset += int64(n)
		switch {
		case err == nil:
			return n, nil
		case d.offset >= d.desc.Size, err == io.EOF && (d.body.isWhole || d.offset == d.start):
			return n, io.EOF // the digest decides
		}
		// An early io.EOF counts too: a server may limit ranges, and a proxy may hide that a connection has broken.
		d.Close()
		if n > 0 {
			return n, nil
		}
		if d.offset == d.start {
			return 0, d.blame(&retry.TransientError{Err: d.describe(err)}, d.mirror)
		}
	}
}

func (d *download) Close() error {
	if d.body != nil {
		d.body.Close()
		d.body = nil
	}
	return nil
}

// explain makes the download start again if its contents are wrong.
func (d *download) explain(err error) error {
	if err != errDigestMismatch && err != errSizeMismatch {
		return err
	}
	return d.blame(&retry.TransientError{Err: d.describe(err), Doubtful: len(d.mirrors) == 0}, d.mirrors...)
}

func (d *download) describe(err error) error {
	source := d.endpoints.registry
	if d.mirror != nil {
		source = d.mirror.client
	}
	return fmt.Errorf("the download from %s failed: %w; check the node's network and the registry, and try again",
		source.ref.repository.RegistryStr(), err)
}

// blame sends the next try past the mirrors that may have caused err, and returns err.
func (d *download) blame(err error, mirrors ...*mirror) error {
	for _, m := range mirrors {
		if m != nil && d.ctx.Err() == nil {
			d.endpoints.skip(m, err)
		}
	}
	return err
}
