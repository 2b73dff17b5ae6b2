package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
)

type senderFunc func(ctx context.Context, node string) (*pb.NodeCommandResult, error)

func (f senderFunc) SendCommand(ctx context.Context, node string, _ *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	return f(ctx, node)
}

func TestFanOut_BoundsConcurrencyAndKeepsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hosts := make([]int, 3*MaxConcurrent)
		for i := range hosts {
			hosts[i] = i
		}
		var started atomic.Int32
		release := make(chan struct{})
		go func() {
			synctest.Wait()
			if got := started.Load(); got != MaxConcurrent {
				t.Errorf("%d hosts are asked at once, want %d", got, MaxConcurrent)
			}
			close(release)
		}()
		replies := FanOut(hosts, func(host int) (int, error) {
			started.Add(1)
			<-release
			return host, nil
		})
		for i, reply := range replies {
			if reply.Result != i {
				t.Fatalf("reply %d is from host %d", i, reply.Result)
			}
		}
	})
}

func TestFanOut_PanicsOnCallersGoroutine(t *testing.T) {
	defer func() {
		if value := recover(); !strings.Contains(fmt.Sprint(value), "broken") {
			t.Errorf("recovered %v, want the panic of ask", value)
		}
	}()
	FanOut([]int{1, 2}, func(int) (None, error) { panic("broken") })
}

func TestSendAll_SilentNodesShareOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := append([]string{"up"}, make([]string, 2*MaxConcurrent)...)
		sender := senderFunc(func(ctx context.Context, node string) (*pb.NodeCommandResult, error) {
			if node == "up" {
				encoded := wire.Encode(nil, &api.GPUReadings{GPUs: []api.GPUReading{{Node: "forged"}}})
				return &pb.NodeCommandResult{Result: &pb.NodeCommandResult_Gpus{Gpus: encoded}}, nil
			}
			<-ctx.Done()
			return nil, ctx.Err()
		})
		start := time.Now()
		replies := ReadGPUs().SendAll(t.Context(), sender, nodes)
		if elapsed := time.Since(start); elapsed != displayTimeout {
			t.Errorf("returned after %v, want %v", elapsed, displayTimeout)
		}
		if got := replies[0]; got.Err != nil || len(got.Result) != 1 || got.Result[0].Node != "up" {
			t.Errorf("got %+v, want one reading of node up", got)
		}
		if err := replies[len(nodes)-1].Err; !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a silent node returned %v, want a timeout", err)
		}
	})
}

func checkRejects[R any](t *testing.T, name string, c Command[R], result *pb.NodeCommandResult) {
	t.Helper()
	sender := senderFunc(func(context.Context, string) (*pb.NodeCommandResult, error) { return result, nil })
	if _, err := c.Send(t.Context(), sender, "n1"); err == nil || !strings.HasPrefix(err.Error(), "node n1 sent invalid") {
		t.Errorf("%s: got error %v, want a rejection", name, err)
	}
}

func TestCommands_RejectInvalidResults(t *testing.T) {
	truncated := []byte("\x0a\x7f")
	manyGPUs := wire.Encode(nil, &api.GPUReadings{GPUs: make([]api.GPUReading, MaxDevices+1)})
	notANumber := &pb.UsageHistory{Points: []*pb.UsagePoint{{Cpus: float32(math.NaN())}}}
	beyondEnd := &pb.OutputChunk{Offset: 3, Size: 4, Data: []byte("ab")}
	checkRejects(t, "too many GPUs", ReadGPUs(), &pb.NodeCommandResult{Result: &pb.NodeCommandResult_Gpus{Gpus: manyGPUs}})
	checkRejects(t, "truncated cache", Cache(&api.CacheFilter{}, false), &pb.NodeCommandResult{Result: &pb.NodeCommandResult_Cache{Cache: truncated}})
	checkRejects(t, "NaN", UsageHistory(1, 0), &pb.NodeCommandResult{Result: &pb.NodeCommandResult_UsageHistory{UsageHistory: notANumber}})
	checkRejects(t, "output beyond the end", ReadOutput(&pb.OutputRequest{Limit: 9}), &pb.NodeCommandResult{Result: &pb.NodeCommandResult_Output{Output: beyondEnd}})
	checkRejects(t, "no output", ReadOutput(&pb.OutputRequest{}), &pb.NodeCommandResult{})
	checkRejects(t, "no host report", CheckHost(&api.HostCheck{}), &pb.NodeCommandResult{})
}
