package rpc

import (
	"context"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/metadata"

	"muster/api"
	"muster/api/identity"
)

func TestUploads_OfOneUserTakeTurnsAcrossHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queues uploadQueues
		ctx, cancel := context.WithCancel(t.Context())
		results := make(chan error, 2*maxUploads)
		finish := make(chan struct{})
		// upload announces a message, and returns how many uploads have been admitted or refused so far.
		upload := func(role identity.Role, host string, uid uint32, size int) int {
			announced, _ := metadata.FromOutgoingContext(AnnounceUpload(ctx, uid, size))
			go func() {
				done, err := queues.await(metadata.NewIncomingContext(ctx, announced), identity.Peer{Role: role, Name: host})
				results <- err
				if err == nil {
					<-finish
					done()
				}
			}()
			synctest.Wait()
			return len(results)
		}
		upload(identity.Compute, "n1", 1000, api.MaxFrame)
		if upload(identity.Compute, "n2", 1000, 1<<20) != 1 {
			t.Error("the user's second upload did not wait")
		}
		upload(identity.Compute, "n2", 1000, 100)
		upload(identity.Compute, "n2", 1001, api.MaxFrame)
		if upload(identity.Login, "login", 1000, api.MaxFrame) != 4 {
			t.Error("a small message, another user or a login host had to wait")
		}
		for range 4 {
			if err := <-results; err != nil {
				t.Error(err)
			}
		}
		for range maxUploads - 1 {
			upload(identity.Compute, "n3", 1000, 1<<20)
		}
		if len(results) != 1 || <-results == nil {
			t.Errorf("upload %d was not refused", maxUploads+1)
		}
		cancel()
		close(finish)
		synctest.Wait()
		if len(queues.queues) != 0 {
			t.Errorf("%d queues remain", len(queues.queues))
		}
	})
}
