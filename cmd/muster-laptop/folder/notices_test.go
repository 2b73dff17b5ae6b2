package folder

import (
	"path/filepath"
	"strings"
	"testing"

	"muster/api/laptop"
	"muster/internal/codesnap"
)

const commitAll = "git init -q; git add .; git -c user.name=A -c user.email=a@example.org commit -qm Commit"

func (p *pair) expectNames(what string, names []string, want string) {
	p.t.Helper()
	if got := strings.Join(names, " "); got != want {
		p.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func (p *pair) expectOmitted(sent *Sent, want string) {
	p.t.Helper()
	var names []string
	for _, o := range sent.Omitted {
		names = append(names, o.Path)
	}
	p.expectNames("omitted", names, want)
}

func TestSend_NamesIgnoredDataThatHasChangedUntilItIsPushed(t *testing.T) {
	p := newPair(t)
	p.sh(p.here, "mkdir data; echo data >.gitignore; echo 1 >data/d.csv; "+commitAll)
	p.send(laptop.Send{Named: []string{"data"}}, 2)
	p.sh(p.here, "echo 2 | tee data/d.csv data/new.csv")
	for _, omitted := range []string{"data/new.csv", ""} {
		sent := p.send(laptop.Send{}, 0)
		p.expectNames("outdated", sent.Outdated, "data/d.csv")
		p.expectOmitted(sent, omitted)
	}
	p.send(laptop.Send{Named: []string{"data"}}, 2)
	p.sh(p.there, "echo 33 >data/d.csv")
	p.pull(false, "data")
	p.expectNames("outdated", p.send(laptop.Send{}, 0).Outdated, "")
}

func TestSend_DeletesOnlyWhatIsGoneFromTheLaptop(t *testing.T) {
	p := newPair(t)
	p.sh(p.here, "mkdir pkg; touch .gitignore; echo 1 | tee gone.py local.yaml grown.json pkg/a.py; "+commitAll)
	p.send(laptop.Send{}, 5)
	p.sh(p.here, "rm gone.py; git rm -q --cached local.yaml; echo local.yaml >.gitignore; truncate -s 11M grown.json")
	sent := p.send(laptop.Send{}, 2)
	if sent.Deletions != 1 {
		t.Errorf("counted %d deletions, want 1", sent.Deletions)
	}
	p.expectNames("retired", sent.Retired, "grown.json local.yaml")
	p.expectNames("outdated", sent.Outdated, "grown.json")
	p.expect(p.there, "test ! -e gone.py; cat local.yaml grown.json", "1 1")
	p.sh(p.here, "echo 2 >local.yaml")
	p.expectNames("outdated", p.send(laptop.Send{}, 0).Outdated, "grown.json local.yaml")
	p.expectNames("outdated", p.send(laptop.Send{}, 0).Outdated, "grown.json")
	p.sh(p.here, "echo 3 >grown.json")
	p.expectNames("outdated", p.send(laptop.Send{}, 1).Outdated, "")
	p.expect(p.there, "cat grown.json", "3")
}

func TestSend_LeavesAResultToTheClusterOnceItIsUntracked(t *testing.T) {
	p := newPair(t)
	p.sh(p.here, "echo old >met.json; "+commitAll)
	p.send(laptop.Send{}, 1)
	p.sh(p.there, "echo result >met.json")
	p.sh(p.here, "git rm -q --cached met.json; echo met.json >.gitignore; git add .gitignore")
	for _, changes := range []int{1, 0} {
		sent := p.send(laptop.Send{}, changes)
		p.expectNames("edited or outdated", append(sent.Edited, sent.Outdated...), "")
	}
	p.pull(false, "met.json")
	p.expect(p.here, "cat met.json", "result")
}

func TestSend_NamesAnOmissionWhenItIsNewOrHasChanged(t *testing.T) {
	p := newPair(t)
	p.sh(p.here, "echo 1 | tee a.bin b.bin")
	p.expectOmitted(p.send(laptop.Send{}, 0), "a.bin b.bin")
	p.expectOmitted(p.send(laptop.Send{}, 0), "")
	p.sh(p.here, "echo 22 | tee b.bin c.bin")
	p.expectOmitted(p.send(laptop.Send{}, 0), "b.bin c.bin")
	p.sh(p.here, "seq -f %g.bin 1100 | xargs touch")
	p.send(laptop.Send{}, 0)
	p.expectOmitted(p.send(laptop.Send{}, 0), "")
}

func TestCodeMadeOnTheCluster_IsNamedAndCountsAsAnEdit(t *testing.T) {
	p := newPair(t)
	expectEdits := func(want bool) {
		t.Helper()
		selection, err := codesnap.Select(t.Context(), p.there)
		must(t, err)
		if selection.HasEdits != want {
			t.Errorf("a snapshot has edits: got %t, want %t", selection.HasEdits, want)
		}
	}
	p.sh(p.here, "echo out >.gitignore; "+commitAll)
	p.sh("/", "mkdir -p "+p.there+"/out; echo 1 >"+p.there+"/out/loss.json")
	p.send(laptop.Send{}, 1)
	expectEdits(false)
	p.sh(p.there, "echo 1 >nb_new.py")
	for _, want := range []string{"nb_new.py", ""} {
		p.expectNames("after a send", p.send(laptop.Send{}, 0).Unfetched, want)
		expectEdits(true)
	}
	p.expectNames("after a pull", p.pull(false).Unfetched, "nb_new.py")
	p.pull(false, "nb_new.py")
	p.expectNames("after it was fetched", p.pull(false).Unfetched, "")
}

func TestSend_SaysWhenItCreatesACopy(t *testing.T) {
	p := newPair(t)
	p.sh(p.here, "echo 1 >a.py")
	if !p.send(laptop.Send{}, 1).IsNewCopy || p.send(laptop.Send{}, 0).IsNewCopy {
		t.Error("want only the first send to create a copy")
	}
	p.sh(p.here, "mv ../model ../renamed")
	p.here = filepath.Join(filepath.Dir(p.here), "renamed")
	if !p.send(laptop.Send{}, 1).IsNewCopy {
		t.Error("the renamed folder has silently got another copy")
	}
	f, channel := p.open()
	f.MoveCopy("~/projects/model")
	sent, err := f.Send(t.Context(), channel, &laptop.Request{Send: &laptop.Send{TakeOver: true}})
	if err != nil || !sent.IsApplied || sent.IsNewCopy {
		t.Errorf("got %+v and %v, want the old copy back", sent, err)
	}
}

func TestPull_ExplainsAMissingPath(t *testing.T) {
	p := newPair(t)
	p.send(laptop.Send{}, 0)
	f, channel := p.open()
	want := "cannot pull output: " + p.there + " on the cluster has no such file or folder"
	if _, err := f.Pull(channel, []string{"output"}, false); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
