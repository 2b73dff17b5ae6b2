package nodelist

import (
	"log/slog"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/noded/attempt/lifecycle"
	"muster/noded/attempt/spool"
	"muster/noded/hook"
	"muster/test/framework/hooktest"
)

func TestNodeList_SignalsOncePerChange(t *testing.T) {
	p := &Provider{Spool: &spool.Dir{Path: t.TempDir()}, Log: slog.New(slog.DiscardHandler)}
	l := &pb.Launch{Attempt: &pb.Attempt{Job: 7}, Uid: uint32(os.Getuid()), Gid: uint32(os.Getgid()), NodeList: &pb.NodeList{Version: 1, Hostlist: "n[1-3]"}}
	r := hooktest.Attach(t, p, l)
	wantFile := func(want string) {
		t.Helper()
		if got, err := os.ReadFile(strings.TrimPrefix(r.Hooks.ProcessEnv[0], variable+"=")); string(got) != want {
			t.Errorf("the file contains %q, want %q (%v)", got, want, err)
		}
	}
	r.State.Phase = lifecycle.Starting
	if err := r.Hooks.Setup(t.Context()); err != nil {
		t.Fatal(err)
	}
	change := &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: l.Attempt, NodeList: &pb.NodeList{Version: 2, Hostlist: "n[1,3]"}}}}
	p.Reconcile(change)
	wantFile("n1\nn2\nn3\n")
	r.Want()
	r.State.Phase = lifecycle.Running
	r.Hooks.Observe(hook.Started)
	wantFile("n1\nn3\n")
	r.Want(unix.SIGWINCH.String())
	r.Restart(p, l)
	p.Reconcile(change)
	r.Want()
}
