package command

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"testing"

	"muster/test/framework/poll"
)

func TestStacks_RealDumpsDifferOnlyInTheStuckRank(t *testing.T) {
	for _, tool := range []string{"py-spy", "py-spy-native", "gdb"} {
		ranks := map[uint64][]uint32{}
		texts := map[uint64][]byte{}
		for i, node := range []string{"n1", "n2"} {
			dump, err := os.ReadFile("testdata/" + tool + "." + node)
			if err != nil {
				t.Fatal(err)
			}
			var list []processState
			for local, match := range regexp.MustCompile(`(?m)^Process (\d+)`).FindAllStringSubmatch(string(dump), -1) {
				pid, _ := strconv.Atoi(match[1])
				list = append(list, processState{PID: pid, task: &taskID{Rank: uint32(2*i + local)}})
			}
			set := newStackSet(node)
			set.addDump(string(dump), list)
			for _, s := range set.list() {
				ranks[s.Key] = append(ranks[s.Key], s.Ranks...)
				texts[s.Key] = s.Text
			}
		}
		seen := map[string]string{}
		for key, list := range ranks {
			seen[fmt.Sprint(list)] = string(texts[key])
		}
		if len(seen) != 3 || seen["[0 1 2 3]"] == "" || seen["[0 1 2]"] == "" || seen["[3]"] == "" {
			t.Errorf("%s: want stacks of all ranks, of rank 3 and of the others, got %v", tool, seen)
		}
	}
}

func TestStackKey_KeepsPlacesApart(t *testing.T) {
	for _, frame := range []string{"    step (train.py:%d)", `  File "train.py", line %d in step`, "    conv%dd (libtorch.so)"} {
		if stackKey(fmt.Sprintf(frame, 1)) == stackKey(fmt.Sprintf(frame, 2)) {
			t.Errorf("the number in %q is ignored", frame)
		}
	}
}

func TestStacks_MergesLiveProcesses(t *testing.T) {
	var pids []int
	tasks := map[int]taskID{}
	for rank := range uint32(12) {
		cmd := exec.CommandContext(t.Context(), "sleep", fmt.Sprint(600+rank))
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { cmd.Wait() })
		pids = append(pids, cmd.Process.Pid)
		tasks[cmd.Process.Pid] = taskID{Step: "0", Rank: rank}
	}
	syscall.Kill(pids[7], syscall.SIGSTOP)
	poll.Until(t, "one stopped rank before eleven equal ones", func() bool {
		set := newStackSet("n1")
		set.addProcesses(t.Context(), listProcesses(pids, tasks))
		got := set.list()
		return len(got) == 2 && got[0].IsSuspect && slices.Equal(got[0].Ranks, []uint32{7}) && got[1].Count == 11
	})
}
