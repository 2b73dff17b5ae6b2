package service

import (
	"context"
	"time"

	"muster/ctld/flowcontrol"
)

// Await blocks until ready is closed, and for at least minDelay. It returns the error of ctx if that ends
// first. The request gives up its CPU slot meanwhile, as every long poll must while it waits.
func Await(ctx context.Context, ready <-chan struct{}, minDelay time.Duration) error {
	resume := flowcontrol.Yield(ctx)
	if minDelay > 0 {
		select {
		case <-time.After(minDelay):
		case <-ctx.Done():
		}
	}
	select {
	case <-ready:
	case <-ctx.Done():
	}
	resume()
	return ctx.Err()
}
