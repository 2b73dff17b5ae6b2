package folder

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/api/laptop"
	"muster/cmd/muster-laptop/statedir"
	"muster/cmd/muster/laptopserver"
	"muster/internal/duplex"
)

// pair is a laptop's folder, and the real server with its copy.
type pair struct {
	t           *testing.T
	state       statedir.Dir
	client      *ssh.Client
	here, there string
	isWindows   bool
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newPair(t *testing.T) *pair {
	home := t.TempDir()
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	p := &pair{t: t, here: filepath.Join(t.TempDir(), "model"), there: filepath.Join(home, "projects/model")}
	must(t, os.Mkdir(p.here, 0o755))
	serverIn, clientOut, inErr := os.Pipe()
	clientIn, serverOut, outErr := os.Pipe()
	must(t, errors.Join(inErr, outErr))
	server := &laptopserver.Server{Home: home, MaxSilence: time.Minute}
	served := make(chan error)
	go func() { served <- server.Serve(t.Context(), serverIn, serverOut) }()
	t.Cleanup(func() { must(t, errors.Join(<-served, serverIn.Close(), clientIn.Close())) })
	var err error
	p.client, err = laptop.Connect(duplex.Pipes{Reader: clientIn, WriteCloser: clientOut}) // it skips the greeting
	must(t, err)
	p.state, err = statedir.Open()
	must(t, err)
	return p
}

// sh runs a script, and returns its output as one line.
func (p *pair) sh(dir, script string) string {
	p.t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		p.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

func (p *pair) expect(dir, script, want string) {
	p.t.Helper()
	if got := p.sh(dir, script); got != want {
		p.t.Errorf("%s: got %q, want %q", script, got, want)
	}
}

func (p *pair) open() (*Folder, Channel) {
	p.t.Helper()
	f, err := Find(p.state, "login", p.here)
	must(p.t, err)
	must(p.t, f.Load())
	f.isWindows = p.isWindows
	channel, requests, err := p.client.OpenChannel(laptop.CommandChannel, nil)
	must(p.t, err)
	go ssh.DiscardRequests(requests)
	return f, Channel{In: bufio.NewReader(channel), Out: channel}
}

func (p *pair) trySend(send laptop.Send) (*Sent, error) {
	f, channel := p.open()
	return f.Send(p.t.Context(), channel, &laptop.Request{Send: &send})
}

// send checks how many changes are sent, or else which files conflict.
func (p *pair) send(send laptop.Send, changes int, conflicts ...string) *Sent {
	p.t.Helper()
	sent, err := p.trySend(send)
	must(p.t, err)
	if !slices.Equal(sent.Conflicts, conflicts) || sent.IsApplied != (conflicts == nil) || sent.IsApplied && sent.Changes != changes {
		p.t.Fatalf("got %d changes and %+v, want %d changes and the conflicts %v", sent.Changes, sent.Reply, changes, conflicts)
	}
	return sent
}

func (p *pair) pull(force bool, patterns ...string) *Pulled {
	p.t.Helper()
	f, channel := p.open()
	pulled, err := f.Pull(channel, patterns, force)
	must(p.t, err)
	return pulled
}

func TestSend_CarriesOnlyChanges(t *testing.T) {
	p := newPair(t)
	p.sh(p.here, "mkdir pkg old; echo 1 | tee a.py pkg/b.py old/c.py 'd ü.sh' notes.bin; ln -s a.py link.py; touch empty.py")
	if sent := p.send(laptop.Send{}, 6); len(sent.Omitted) != 1 || sent.Omitted[0].Path != "notes.bin" {
		t.Errorf("omitted %v, want notes.bin", sent.Omitted)
	}
	p.send(laptop.Send{}, 0)
	p.sh(p.there, "echo result >pkg/result.json")
	p.sh(p.here, "echo 2 >a.py; chmod +x d*.sh; rm -r pkg old empty.py; mkdir empty.py; echo 3 >empty.py/e.py")
	p.send(laptop.Send{}, 6)
	p.expect(p.there, "cat link.py empty.py/e.py; readlink link.py; test -x d*.sh; test ! -e old; ls pkg; stat -c %a .", "2 3 a.py result.json 700")
}

func TestSend_NeverOverwritesAnEditOnTheCluster(t *testing.T) {
	for name, c := range map[string]struct{ here, there, conflict string }{
		"both edit":            {"echo mine >a.py", "echo them >a.py", "a.py"},
		"deleted here":         {"rm a.py", "echo them >a.py", "a.py"},
		"both create":          {"echo mine >new.py", "echo them >new.py", "new.py"},
		"the time is put back": {"echo mine >a.py", "cp -p a.py t; echo them >a.py; touch -r t a.py", "a.py"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t)
			p.sh(p.here, "echo base | tee a.py b.py")
			p.send(laptop.Send{}, 2)
			p.sh(p.here, c.here+"; echo changed >b.py")
			p.sh(p.there, c.there)
			p.send(laptop.Send{}, 0, c.conflict)
			p.send(laptop.Send{Force: true, Named: []string{"b.py"}}, 0, c.conflict)
			p.expect(p.there, "cat b.py "+c.conflict, "base them")
			p.send(laptop.Send{Force: true, Named: []string{c.conflict}}, 2)
			p.sh(p.there, "diff -r -x '.muster*' -x t . "+p.here)
		})
	}
}

func TestPull_SettlesAnEditOnTheCluster(t *testing.T) {
	p := newPair(t)
	p.sh(p.here, "echo base | tee a.py b.py")
	p.send(laptop.Send{}, 2)
	p.sh(p.there, "echo cluster | tee a.py b.py result.json")
	if sent := p.send(laptop.Send{}, 0); !slices.Equal(sent.Edited, []string{"a.py", "b.py"}) {
		t.Errorf("got the edits %v", sent.Edited)
	}
	p.sh(p.here, "echo laptop >b.py")
	if pulled := p.pull(false); pulled.Files != 1 || !slices.Equal(pulled.Kept, []string{"b.py"}) {
		t.Errorf("got %+v, want a.py fetched and b.py kept", pulled)
	}
	p.expect(p.here, "cat *", "cluster laptop")
	p.pull(true, "b.py")
	p.sh(p.here, "echo more >>a.py")
	p.sh(p.there, "echo autosaved >b.py")
	if sent := p.send(laptop.Send{}, 2); !slices.Equal(sent.Edited, []string{"b.py"}) {
		t.Errorf("got the edits %v", sent.Edited)
	}
	p.expect(p.there, "cat a.py b.py", "cluster more autosaved")
	p.send(laptop.Send{Force: true, Named: []string{"b.py"}}, 1)
	p.expect(p.there, "cat b.py", "cluster")
}

func TestSend_RecoversWhatEitherSideHasLost(t *testing.T) {
	p := newPair(t)
	p.sh(p.here, "echo 1 | tee a.py b.py")
	p.send(laptop.Send{}, 2)
	p.sh(p.there, "rm a.py")
	p.send(laptop.Send{}, 1)
	must(t, os.RemoveAll(p.there))
	p.send(laptop.Send{}, 2)
	p.sh(p.state.Path(""), "rm folder-*")
	p.send(laptop.Send{}, 0)
	p.expect(p.there, "cat *", "1 1")
}

func TestSend_RefusesTheCopyOfAnotherFolder(t *testing.T) {
	p := newPair(t)
	p.sh(p.here, "echo 1 | tee a.py only.py")
	p.send(laptop.Send{}, 2)
	first := p.here
	p.here = filepath.Join(t.TempDir(), "model")
	p.sh("/", "mkdir "+p.here+"; cd "+p.here+"; echo 1 >a.py; head -c 9000000 /dev/urandom >large.py")
	if _, err := p.trySend(laptop.Send{}); err == nil || !strings.Contains(err.Error(), first) {
		t.Errorf("got %v, want a refusal that names %s", err, first)
	}
	for dir, isAllowed := range map[string]bool{"~/other": true, ".": false, "/": false} {
		f, channel := p.open()
		f.MoveCopy(dir)
		if _, err := f.Send(t.Context(), channel, &laptop.Request{Send: &laptop.Send{}}); (err == nil) != isAllowed {
			t.Errorf("a copy in %s: got %v", dir, err)
		}
	}
	p.sh(p.state.Path(""), "rm folder-*")
	p.send(laptop.Send{TakeOver: true}, 2)
	p.expect(p.there, "ls . ../../other", ".: a.py large.py only.py ../../other: a.py large.py")
}

func TestPush_SendsDataOnlyWhenNamed(t *testing.T) {
	p := newPair(t)
	p.sh(p.here, "mkdir data; echo 1 | tee a.py data/x.bin data/y.bin")
	p.send(laptop.Send{Named: []string{"data"}}, 3)
	p.sh(p.here, "rm data/x.bin; echo 2 >data/y.bin")
	if sent := p.send(laptop.Send{}, 0); !slices.Equal(sent.Outdated, []string{"data/y.bin"}) {
		t.Errorf("got %+v, want the file that has changed since it was pushed", sent.Notices)
	}
	p.send(laptop.Send{Named: []string{"data"}}, 1)
	p.expect(p.there, "cat data/*", "1 2")
	p.sh(p.there, "echo 3 >data/y.bin")
	if sent := p.send(laptop.Send{}, 0); len(sent.Edited) > 0 || len(sent.Omitted) > 0 {
		t.Errorf("got %+v and %v about data", sent.Reply, sent.Omitted)
	}
	p.sh(p.here, "echo 4 >data/y.bin")
	p.send(laptop.Send{Named: []string{"data"}}, 0, "data/y.bin")
}

func TestPull_LeavesResultsToTheCluster(t *testing.T) {
	p := newPair(t)
	p.sh(p.here, "echo 1 >a.py")
	p.send(laptop.Send{}, 1)
	scratch := t.TempDir()
	p.sh(p.there, "ln -s "+scratch+" out; mkdir out/env; touch out/env/pyvenv.cfg; echo 1 >out/loss.json; ln -s loss.json out/last; ln -s . out/loop")
	if pulled := p.pull(false, "out"); pulled.Files != 2 || !slices.Equal(pulled.Skipped, []string{"out/env", "out/loop"}) {
		t.Errorf("got %+v", pulled)
	}
	if pulled := p.pull(false, "out"); pulled.Files != 0 {
		t.Errorf("fetched %d files again", pulled.Files)
	}
	p.sh(p.there, "echo 22 >out/loss.json")
	p.send(laptop.Send{}, 0)
	p.pull(false, "o*/*.json")
	p.expect(p.here, "cat out/loss.json out/last; rm -r out", "22 1")
	p.send(laptop.Send{}, 0)
	p.expect(p.there, "cat out/loss.json", "22")
}

func TestSend_MakesScriptsFromWindowsRun(t *testing.T) {
	p := newPair(t)
	p.isWindows = true
	p.sh(p.here, `printf '#!/bin/sh\r\necho runs\r\n' >run.sh; printf 'a\r\n' >data.json`)
	p.send(laptop.Send{}, 2)
	p.expect(p.there, "./run.sh; wc -c <data.json; echo 'echo too' >>run.sh", "runs 3")
	if pulled := p.pull(false); pulled.Files != 1 {
		t.Errorf("got %+v", pulled)
	}
}

func TestSend_AppliesNothingOfAnIncompleteMessage(t *testing.T) {
	p := newPair(t)
	p.sh(p.here, "echo 1 >a.py; head -c 500000 /dev/urandom >b.py")
	f, channel := p.open()
	channel.Out = &breakingChannel{Channel: channel.Out.(ssh.Channel)}
	if _, err := f.Send(t.Context(), channel, &laptop.Request{Send: &laptop.Send{}}); err == nil {
		t.Error("half a message was accepted")
	}
	p.expect(p.there, "ls", "")
	p.send(laptop.Send{}, 2)
}

// breakingChannel ends after its first write.
type breakingChannel struct{ ssh.Channel }

func (c *breakingChannel) Write(p []byte) (int, error) {
	defer c.CloseWrite()
	return c.Channel.Write(p)
}

// answers returns the channel of a server that offers one file.
func answers(t *testing.T, name string) Channel {
	var stream strings.Builder
	must(t, laptop.WriteMessage(&stream, &laptop.Reply{Listing: []laptop.Listed{{Path: name}}}))
	files := laptop.NewWriter(&stream)
	io.WriteString(files, "planted")
	must(t, errors.Join(files.EndContent(), files.Value(&laptop.Fetched{}), files.Close()))
	return Channel{In: bufio.NewReader(strings.NewReader(stream.String())), Out: io.Discard}
}

func TestPull_WritesOnlyWhatWasAskedForInsideTheFolder(t *testing.T) {
	p := newPair(t)
	parent := filepath.Dir(p.here)
	p.sh(p.here, "mkdir -p .git/hooks out; touch ../file; ln -s ../.. out/up; ln -s ../.git out/git; ln -s ../../file out/link")
	for _, c := range []struct{ asked, offered string }{
		{".", "../escape"}, {".", parent + "/escape"}, {"out", "out/../../escape"}, {".", "."}, {".", ""},
		{"out", "out/up/escape"}, {"out", "out/link"}, {"out", "out/git/hooks/pre-commit"},
		{".", ".git/hooks/pre-commit"}, {".", ".GIT./config"}, {".", "sub/.g\u200cit/config"}, {".", "GIT~1/config"},
		{"out", "train.py"}, {"out", "outside"}, {"*.log", "train.py"}, {"", "new.py"},
	} {
		f, _ := p.open()
		pulled, err := f.Pull(answers(t, c.offered), strings.Fields(c.asked), true)
		if err == nil && len(pulled.Failed) == 0 {
			t.Errorf("pull %q has accepted %q", c.asked, c.offered)
		}
	}
	p.expect(parent, "grep -rl planted . || true", "")
	f, _ := p.open()
	_, err := f.Pull(answers(t, "out/fine"), []string{"out"}, false)
	must(t, err)
	p.expect(parent, "grep -rl planted .", "./model/out/fine")
}

func TestSend_FollowsWhatHappensToPulledCode(t *testing.T) {
	p := newPair(t)
	p.sh(p.here, "echo base >a.py")
	p.send(laptop.Send{}, 1)
	p.sh(p.there, "echo cluster | tee a.py new.py")
	p.pull(false, ".")
	p.sh(p.here, "echo base >a.py")
	p.send(laptop.Send{}, 1)
	p.send(laptop.Send{}, 0)
	p.expect(p.there, "cat a.py", "base")
	must(t, os.RemoveAll(p.there))
	p.send(laptop.Send{}, 2)
}
