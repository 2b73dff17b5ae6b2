package image

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"muster/internal/progress"
)

// maxMetadataBytes bounds a manifest or a configuration. The OCI distribution specification recommends
// this limit for manifests.
const maxMetadataBytes = 4 << 20

var (
	errMetadataTooLarge = fmt.Errorf("its manifest or configuration exceeds %s; rebuild the image", progress.Bytes(maxMetadataBytes))
	errDigestMismatch   = errors.New("the contents do not match the digest")
	errSizeMismatch     = errors.New("the contents are larger than declared")
)

// blobSource provides the parts of an image. Its readers return io.EOF only after they have verified
// the digest.
type blobSource interface {
	openManifest(ctx context.Context, digest v1.Hash) (io.ReadCloser, error)
	openBlob(ctx context.Context, desc v1.Descriptor) (io.ReadCloser, error)
}

// checkedReader bounds the size of a blob and optionally verifies its digest. Its errors are sticky.
type checkedReader struct {
	source  io.ReadCloser
	limit   int64     // bytes that may still be read
	hasher  hash.Hash // nil if source verifies the digest
	digest  v1.Hash
	explain func(error) error // converts the first error
	err     error
}

// verifyBlob returns a reader that fails unless source has the digest and at most limit bytes. It takes
// ownership of source.
func verifyBlob(source io.ReadCloser, digest v1.Hash, limit int64, explain func(error) error) (io.ReadCloser, error) {
	hasher, err := v1.Hasher(digest.Algorithm)
	if err != nil {
		source.Close()
		return nil, err
	}
	return &checkedReader{source: source, limit: limit, hasher: hasher, digest: digest, explain: explain}, nil
}

func (r *checkedReader) Read(p []byte) (int, error) {
	if r.err != nil {
		return 0, r.err
	}
	n, err := r.source.Read(p)
	r.limit -= int64(n)
	if r.hasher != nil {
		r.hasher.Write(p[:n])
		if err == io.EOF && hex.EncodeToString(r.hasher.Sum(nil)) != r.digest.Hex {
			err = errDigestMismatch
		}
	}
	if r.limit < 0 {
		err = errSizeMismatch
	}
	if err != nil && err != io.EOF {
		err = r.explain(err)
	}
	r.err = err
	return n, err
}

func (r *checkedReader) Close() error { return r.source.Close() }

// decodeMetadata reads a manifest, an index or a configuration to its end.
func decodeMetadata(r io.Reader, value any) error {
	data, err := io.ReadAll(io.LimitReader(r, maxMetadataBytes+1))
	if len(data) > maxMetadataBytes {
		return errMetadataTooLarge
	}
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, value); err != nil {
		return fmt.Errorf("invalid manifest or configuration: %w; rebuild the image", err)
	}
	return nil
}
