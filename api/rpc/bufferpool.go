package rpc

import (
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
)

// gRPC clears the whole of a pooled buffer before each use, and its default pool has no size between 32 KiB and 1 MiB.
// With every power of two, a message costs in proportion to its length. The protobuf codec can be given another pool only
// for the whole process, and only during initialization.
func init() {
	pool, err := mem.NewBinaryTieredBufferPool(8, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20)
	if err != nil {
		panic(err) // only for a size that exceeds the address space
	}
	experimental.SetDefaultBufferPool(pool)
}
