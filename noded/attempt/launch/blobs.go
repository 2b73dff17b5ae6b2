package launch

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"sync"
	"time"

	"muster/api/pb"
	"muster/internal/retry"
)

// blobCache holds the last 64 scripts and environments received, by hash, and evicts the oldest
// first. A controller resends a blob only after it has sent 32 others; on a miss the node fetches
// it. It is safe for concurrent use.
type blobCache struct {
	mu   sync.Mutex
	data map[[16]byte][]byte
	ring [64][16]byte
	next int
}

func newBlobCache() *blobCache { return &blobCache{data: map[[16]byte][]byte{}} }

func (b *blobCache) get(h [16]byte) ([]byte, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	d, ok := b.data[h]
	return d, ok
}

func (b *blobCache) put(h [16]byte, d []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, ok := b.data[h]; ok {
		return
	}
	delete(b.data, b.ring[b.next])
	b.ring[b.next] = h
	b.next = (b.next + 1) % len(b.ring)
	b.data[h] = d
}

// CacheBlobs caches the blobs sent inline with a launch, before a later launch refers to them.
func (p *Preparer) CacheBlobs(b *pb.BatchScript) {
	if b == nil {
		return
	}
	if len(b.ScriptHash) == 16 && len(b.ScriptData) > 0 {
		p.blobs.put([16]byte(b.ScriptHash), b.ScriptData)
	}
	if len(b.EnvironmentHash) == 16 && len(b.EnvironmentData) > 0 {
		p.blobs.put([16]byte(b.EnvironmentHash), b.EnvironmentData)
	}
}

// resolveBlob returns the content for a hash: the inline copy sent with the launch, the cached
// copy, or one fetched from a controller.
func (p *Preparer) resolveBlob(ctx context.Context, hash, inline []byte) ([]byte, error) {
	if len(hash) == 0 {
		return inline, nil
	}
	if len(hash) != 16 {
		return nil, fmt.Errorf("blob hash has %d bytes, want 16", len(hash))
	}
	h := [16]byte(hash)
	if len(inline) > 0 {
		p.blobs.put(h, inline)
		return inline, nil
	}
	if d, ok := p.blobs.get(h); ok {
		return d, nil
	}
	d, err := p.fetchBlob(ctx, h)
	if err != nil {
		return nil, fmt.Errorf("fetch blob %x: %w", h, err)
	}
	p.blobs.put(h, d)
	return d, nil
}

// Retry limits for fetching a blob. Together they outlast a leader failover.
const (
	maxFetchAttempts = 10
	maxFetchBackoff  = 2 * time.Second
)

// fetchBlob fetches a blob from the connected controller, retrying with backoff.
func (p *Preparer) fetchBlob(ctx context.Context, h [16]byte) ([]byte, error) {
	backoff := retry.Backoff{Min: 10 * time.Millisecond, Max: maxFetchBackoff}
	for try := 1; ; try++ {
		client, err := p.cfg.Controller(ctx)
		if err != nil {
			return nil, err
		}
		d, err := downloadBlob(ctx, client, h)
		if err == nil || try == maxFetchAttempts {
			return d, err
		}
		if !backoff.Wait(ctx) {
			return nil, ctx.Err()
		}
	}
}

func downloadBlob(ctx context.Context, client pb.ControllerClient, h [16]byte) ([]byte, error) {
	stream, err := client.Blob(ctx, &pb.BlobRequest{Hash: h[:]})
	if err != nil {
		return nil, err
	}
	var d []byte
	for {
		chunk, err := stream.Recv()
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, err
		}
		d = append(d, chunk.Data...)
	}
	if sum := sha256.Sum256(d); [16]byte(sum[:16]) != h {
		return nil, fmt.Errorf("received %d bytes that do not match the hash", len(d))
	}
	return d, nil
}
