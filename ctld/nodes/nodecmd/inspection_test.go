package nodecmd

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"muster/api/pb"
)

type reply = Reply[[]*pb.SuspectProcess]

func newReply(suspects ...*pb.SuspectProcess) reply {
	return reply{Result: suspects}
}

func TestDescribeSuspects(t *testing.T) {
	stopped := &pb.SuspectProcess{Pid: 9, Stopped: true, HasRank: true, Rank: 2}
	replies := []reply{newReply(&pb.SuspectProcess{Pid: 5}, &pb.SuspectProcess{Pid: 6}, &pb.SuspectProcess{Pid: 7}), {}, newReply(stopped, stopped)}
	got := describeSuspects([]string{"n1", "n2", "n3"}, replies)
	const want = "; rank 2 on n3 is stopped (T); process 5 on n1 is in uninterruptible sleep (D); process 6 on n1 is in uninterruptible sleep (D) (and 1 more)"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// compareWideJob returns the report on nodes n1 to n2048, which respond in that order, and the most heap that it held.
func compareWideJob(t *testing.T, stacksOf func(n uint32) []*pb.Stack) (report string, heapBytes int64) {
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	var nodes []string
	for n := range 2048 {
		nodes = append(nodes, fmt.Sprint("n", n+1))
	}
	before := heap()
	sender := senderFunc(func(_ context.Context, node string) (*pb.NodeCommandResult, error) {
		n, _ := strconv.Atoi(node[1:])
		time.Sleep(time.Duration(n))
		if n == 2048 {
			heapBytes = heap() - before
		}
		if n > 2046 {
			return nil, fmt.Errorf("node %s is not connected", node)
		}
		return &pb.NodeCommandResult{Result: &pb.NodeCommandResult_Inspection{Inspection: &pb.Inspection{Stacks: stacksOf(uint32(n))}}}, nil
	})
	synctest.Test(t, func(t *testing.T) {
		report = string(CompareStacks(t.Context(), sender, &pb.InspectionRequest{}, nodes, time.Minute).Format("summary"))
	})
	t.Logf("%d bytes of report, %d of heap", len(report), heapBytes)
	return report, heapBytes
}

func TestCompareStacks_ShowsEqualOnesOnceAndTheRarestFirst(t *testing.T) {
	report, heapBytes := compareWideJob(t, func(n uint32) []*pb.Stack {
		stacks := []*pb.Stack{{Key: 1, Text: bytes.Repeat([]byte("x"), 32<<10), Count: 1, Ranks: []uint32{n - 1}}}
		switch n {
		case 1:
			stacks = append(stacks, &pb.Stack{Key: 2, Text: []byte("srun"), Count: 1, IsOutsideTasks: true})
		case 7, 8:
			stacks = append(stacks, &pb.Stack{Key: 3, Text: []byte("stopped"), Count: 2, IsSuspect: true})
		case 1500:
			stacks[0].Key = 4
		}
		return stacks
	})
	want := []string{
		"=== n[2047-2048] ===",
		"=== 4 on n[7-8], as on n7 ===",
		"=== 1 on n1500 (rank 1499) ===",
		"=== 2045 on n[1-1499,1501-2046] (ranks 0, 1, 2, 3, 4, 5, 6, 7, ...), as on n1 ===",
		"=== 1 on n1 ===",
	}
	if got := regexp.MustCompile(`===.*`).FindAllString(report, -1); !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	if len(report) > 65<<10 || heapBytes > 4<<20 {
		t.Error("equal stacks are kept more than once")
	}
}

func TestCompareStacks_HasRoomForEveryNodeIfAllDiffer(t *testing.T) {
	report, heapBytes := compareWideJob(t, func(n uint32) (stacks []*pb.Stack) {
		for i := range uint32(6) {
			stacks = append(stacks, &pb.Stack{Key: uint64(6*n + i), Text: bytes.Repeat([]byte("x"), 32<<10), Count: 1})
		}
		return stacks
	})
	for _, want := range []string{"=== 1 on n1 ===", "=== 1 on n2046 ===", "cut or omitted"} {
		if !strings.Contains(report, want) {
			t.Errorf("the report lacks %q", want)
		}
	}
	if len(report) > maxReportBytes || heapBytes > 2*maxReportBytes {
		t.Error("the report exceeds its limit")
	}
}
