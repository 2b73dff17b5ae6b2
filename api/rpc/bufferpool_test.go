package rpc

import (
	"testing"

	"google.golang.org/grpc/mem"
)

func TestBufferPool_CapacityFollowsLength(t *testing.T) {
	for length := 1 << 10; length < 1<<20; length *= 2 {
		if buf := mem.DefaultBufferPool().Get(length + 1); cap(*buf) > 2*length {
			t.Errorf("a message of %d bytes gets a buffer of %d, all of which is cleared", length+1, cap(*buf))
		}
	}
}
