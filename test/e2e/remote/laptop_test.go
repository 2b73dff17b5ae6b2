//go:build full

package remote

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/creack/pty"

	"muster/test/e2e/browser"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

const newProject = `git init -q; printf '%s\n' outputs data 'slurm-*.out' >.gitignore; echo first >version.txt
printf '%s\n' '#!/bin/sh' 'mkdir -p outputs' 'echo "$(cat version.txt) $FROM_PROFILE $*" | tee outputs/result' >train.sh
git add .; git -c user.name=A -c user.email=a@example.org commit -qm First`

func TestWorkFromLaptop(t *testing.T) {
	t.Parallel()
	site := newLaptopSite(t)
	owner := site.newLaptop(cluster.OrdinaryUser(t))
	owner.run(owner.here(newProject))
	owner.expectFailure(owner.here("muster squeue"), 1, "run muster login")
	owner.expectFailure(owner.here("muster help; exit 3"), 3, "pull [--force]")
	owner.logInForTheFirstTime()
	owner.expectFailure(owner.here("muster push; exit 3"), 3, "Created ~/projects/model, a new copy")

	t.Run("submit, follow and fetch", func(t *testing.T) {
		l := owner.in(t)
		id := l.run(l.here(`muster sbatch --parsable --hold train.sh "it's" '$HOME *'`))
		l.expectFailure(l.here("muster why "+id+"; exit 3"), 3, "held")
		l.expect(l.here("echo second >version.txt; muster push 2>&1"), "Sent 1 change to ~/projects/model.")
		const result = "first yes it's $HOME *" // the job has its snapshot
		l.expect(l.here("muster scontrol release "+id+"; muster logs -f "+id+" 2>/dev/null | tail -n1"), result)
		l.expect(l.here("muster wait "+id+" >/dev/null; muster pull outputs 'slurm-*.out' >/dev/null; tail -qn1 outputs/result slurm-"+id+".out"), result+"\n"+result)
		l.expectFailure(l.here("muster scontrol show job "+id+"; exit 3"), 3, l.run(l.here("git rev-parse --short=7 HEAD")))
		l.expectFailure(l.here("echo unsent >version.txt; muster diff "+id+"; exit 3"), 3, "+unsent")
		l.expectFailure(l.here("muster sbatch -Q --wait --no-snapshot --wrap 'exit 7'"), 7, "")
	})
	t.Run("commands get only the input that they read", func(t *testing.T) {
		l := owner.in(t)
		l.expect(l.here(`seq 3 | while read n; do muster scancel $(muster sbatch --parsable --hold train.sh $n); echo $n; done | xargs`), "1 2 3")
		l.expectFailure(l.here(`printf '#!/bin/sh\nexit 5\n' | muster sbatch --wait`), 5, "Submitted")
		l.expect(l.here(`head -c 5000000 `+l.dir+`/peer >../binary; muster srun cat <../binary | cmp - ../binary`), "")
		l.expect(l.here(`for n in $(seq 20); do muster sinfo -h -o %D & done | sort | uniq -c | xargs`), "20 2")
		l.expect(l.here(`mkdir -p sub; cd sub; muster srun pwd`), l.copyDir+"/sub")
	})
	t.Run("an interactive shell has the terminal's size and keys", func(t *testing.T) {
		term := owner.in(t).startInTerminal("muster srun --pty env PS1=ready: sh")
		term.answer("ready:", "stty size\n")
		term.answer("24 80", "until [ \"$(stty size)\" = '30 100' ]; do sleep 0.1; done; sh -c 'echo re$0; exec sleep 600' sized\n")
		must(t, pty.Setsize(term.master, &pty.Winsize{Rows: 30, Cols: 100}))
		term.answer("resized", "\x03")
		term.answer("ready:", "exit 9\n")
		term.expectStatus(9)
	})
	t.Run("an edit on the cluster stops a submission", func(t *testing.T) {
		l := owner.in(t)
		l.run("echo edited >" + l.copyDir + "/version.txt")
		l.expectFailure(l.here("muster sbatch -J stopped train.sh"), 1, "version.txt was edited")
		l.expect("squeue -h -t all -n stopped", "")
		l.expect(l.here("muster pull >/dev/null; muster sbatch -Q --wait train.sh; cat version.txt"), "edited")
	})
	t.Run("help covers the commands of both sides", func(t *testing.T) {
		l := owner.in(t)
		l.expectOutput("muster help", "logout", "port-forward")
		l.expectOutput("muster help pull", "pull [--force]")
		l.expectOutput("muster help why", "muster why")
		l.expectOutput("muster help sbatch", "--wrap")
		l.expectOutput("! muster sbtach; ! muster pul", "did you mean sbatch?", "did you mean muster pull?")
	})
	t.Run("a job can print its commit", func(t *testing.T) {
		l := owner.in(t)
		l.run(l.here(`printf '%s\n' '#!/bin/sh' "scontrol show job \$SLURM_JOB_ID | sed -n 's/^ *Snapshot=[^ ]* //p' >outputs/commit" >commit.sh
			git add .; git -c user.name=A -c user.email=a@example.org commit -qm Second`))
		const submit = "mkdir -p outputs; muster sbatch --wait commit.sh; muster pull outputs/commit; cat outputs/commit"
		commit := "Commit=" + l.run(l.here("git rev-parse HEAD"))
		l.run("mkdir -p " + l.copyDir + "/outputs")
		l.expectOutput(submit, commit+" CommitEdited=0", "Fetched 1 file (63 B)")
		l.run("touch " + l.copyDir + "/nb_new.py")
		l.expectOutput(submit, commit+" CommitEdited=1", "with edits", "in snapshots: nb_new.py")
		l.expectOutput("muster pull", "in snapshots: nb_new.py")
		l.run("rm " + l.copyDir + "/nb_new.py")
	})
	t.Run("a submission warns of data that has changed", func(t *testing.T) {
		l := owner.in(t)
		l.run(l.here("mkdir data; echo 1 >data/d.csv; muster push data; echo 2 >data/d.csv"))
		l.expectOutput("rm commit.sh; muster sbatch --wait train.sh; rm -r data", "old version: data/d.csv", "including 1 deletion", "Submitted")
	})
	t.Run("a result is kept once it is untracked", func(t *testing.T) {
		l := owner.in(t)
		l.run(l.here("echo old >met.json; git add met.json; muster sbatch --wait --wrap 'echo result >met.json'"))
		l.expectFailure(l.here("muster sbatch train.sh"), 1, "git rm --cached FILE")
		l.expectOutput("git rm --cached met.json; echo met.json >>.gitignore; muster sbatch --wait train.sh", "kept on the cluster: met.json", "Submitted")
		l.expect("cat "+l.copyDir+"/met.json", "result")
	})
	t.Run("a second user can read nothing", func(t *testing.T) {
		l := owner.in(t)
		id := l.run(l.here(`muster sbatch --parsable --no-snapshot --wrap 'exec peer serve port'`))
		defer l.run("scancel " + id)
		port := l.run("until test -s " + l.copyDir + "/port; do sleep 0.1; done; cat " + l.copyDir + "/port")
		forward := l.startHere("muster port-forward " + id + " 0:" + port)
		local, _, _ := strings.Cut(forward.await("Forwarding localhost:"), " ")
		l.expect("echo owner | peer call "+local, "owner")

		other := site.newLaptop(cluster.SecondUser(t)).in(t)
		other.logInForTheFirstTime()
		other.expect("echo other | peer call "+local, "")
		other.expectFailure("ls "+l.home+"/.local/state/muster-laptop", 2, "Permission denied")
		other.expectFailure(other.here("muster srun cat "+l.copyDir+"/train.sh"), 1, "Permission denied")
		other.expect(other.here("muster srun sh -c 'grep -rls FROM_PROFILE "+l.dir+"/"+l.user+" --exclude=.profile || true'"), "")
		other.expectFailure(other.here("muster logs "+id), 1, "")
		other.expectFailure(other.here("muster port-forward "+id+" 0:"+port), 1, "belongs to another user")
		other.expectFailure(other.here("muster push --to "+l.copyDir), 1, "permission denied")
		forward.interrupt()
		forward.expectStatus(0)
	})
	t.Run("a notebook runs a cell", func(t *testing.T) { useNotebook(t, owner.in(t)) })
	t.Run("a submission takes one round trip", func(t *testing.T) {
		l := owner.in(t)
		l.run(l.here(`mkdir many; for n in $(seq 2000); do seq $n $((n+2000)) >many/$n.py; done`))
		timeSubmission := func(roundTrip time.Duration, edit string) time.Duration {
			site.network.delay.Store(int64(roundTrip / 2))
			defer site.network.delay.Store(0)
			began, before := time.Now(), site.network.uploaded.Load()
			l.run(l.here("echo " + edit + " >version.txt; muster sbatch -J timed --hold train.sh"))
			t.Logf("%s: %v and %d bytes with round trips of %v", edit, time.Since(began), site.network.uploaded.Load()-before, roundTrip)
			return time.Since(began)
		}
		timeSubmission(100*time.Millisecond, "upload")
		for n := range 4 {
			timeSubmission(100*time.Millisecond, fmt.Sprint("edit", n))
		}
		const roundTrip = 4 * time.Second // which is long enough for a busy machine
		if took := timeSubmission(roundTrip, "slow"); took >= 2*roundTrip {
			t.Errorf("the submission took %v with round trips of %v", took, roundTrip)
		}
		l.run(l.here("rm -r many; muster scancel -n timed; muster push"))
	})
	t.Run("a lost answer does not submit twice", func(t *testing.T) {
		l := owner.in(t)
		l.run(l.here("echo third >version.txt; muster sinfo"))
		site.network.dropsAnswers.Store(true)
		submission := l.startHere("muster sbatch --hold -J once train.sh")
		poll.Until(t, "the job to arrive", func() bool { return l.run("squeue -h -n once") != "" })
		site.network.cut()
		submission.await("the job may have been submitted")
		submission.expectStatus(255)

		// Neither a command without a terminal nor an interrupted prompt costs an attempt.
		l.expectFailure(l.here("muster squeue"), 255, "run muster login")
		term := l.startInTerminal("muster squeue")
		term.answer("password: ", "\x03")
		term.expectStatus(255)

		term = l.startInTerminal("muster squeue -h -o name=%j -n once")
		term.giveCodes()
		term.answer("name=once", "")
		term.expectStatus(0)
		l.expect(l.here("muster push 2>&1; muster squeue -h -o %j -n once"), "~/projects/model is up to date.\nonce")
		site.in(t).expect("cat jump.log login.log | grep -c 'Failed password' || true", "0")
	})
	t.Run("a silent network ends a command and its srun", func(t *testing.T) {
		l := owner.in(t)
		run := l.startHere("muster srun -J abandoned sh -c 'echo started; sleep 600'")
		run.await("started")
		site.network.dropsAll.Store(true)
		run.await("lost the connection")
		run.expectStatus(255)
		poll.UntilWithin(t, 90*time.Second, "the job to end", func() bool { return l.run("squeue -h -n abandoned") == "" })
		site.network.cut()
		l.logInAgain()
	})
	t.Run("logout ends the connection", func(t *testing.T) {
		l := owner.in(t)
		run := l.startHere("muster srun -J last sh -c 'echo started; sleep 600'")
		run.await("started")
		l.expectOutput("muster logout", "Logged out.")
		l.expectFailure(l.here("muster squeue"), 1, "not logged in")
		run.expectStatus(255)
		poll.Until(t, "the job to end", func() bool { return l.run("squeue -h -n last") == "" })

		term := l.startInTerminal("muster login -F ../config login --program /missing/muster")
		term.giveCodes()
		term.answer("/missing/muster serve-laptop does not run there", "")
		term.expectStatus(255)
	})
}

func useNotebook(t *testing.T, l laptop) {
	if _, err := os.Stat(jupyterPrefix + "/bin/jupyter-lab"); err != nil {
		t.Skipf("requires JupyterLab; install micromamba and run test/packages.sh: %v", err)
	}
	l.run(l.here("muster push"))
	// The browser runs as root, and a tunnel admits only its own user. So this is her second laptop, on which she is root.
	first := l.home
	l.shell = l.as("root")
	l.home += "-second"
	l.run(fmt.Sprintf("mkdir -p %s/model; cp %s/config %[1]s", l.home, first))
	login := l.startInTerminal("muster login -F ../config login")
	login.giveCodes()
	login.expectStatus(0)
	defer l.run(l.here("muster logout"))
	l.expectFailure(l.here("muster open jupyter"), 1, "is the copy of another folder")
	l.run(l.here("muster push --to notebook"))

	l.timeout = 10 * time.Minute
	open := l.startHere("muster open jupyter --gpus=1 -w n2")
	defer l.run("scancel -n jupyter")
	link := "http://localhost:" + open.await("http://localhost:")
	tab, err := browser.Open(t.Context())
	if errors.Is(err, browser.ErrNotInstalled) {
		t.Skip("needs the package chromium, which make test-full installs as root")
	}
	must(t, err)
	defer tab.Close()
	await := func(selector, text string) string {
		t.Helper()
		element := fmt.Sprintf(`[...document.querySelectorAll(%q)].find((e) => e.checkVisibility() && e.textContent.includes(%q))`, selector, text)
		must(t, tab.WaitFor(element+` && !document.getElementById("jupyterlab-splash")`))
		return element
	}
	click := func(selector, text string) {
		t.Helper()
		must(t, tab.Do(chromedp.Click(chromedp.JSPath(await(selector, text)))))
	}
	must(t, tab.Do(chromedp.Navigate(link)))
	click(".jp-LauncherCard[data-category=Notebook]", "Python")
	click(".jp-Cell.jp-mod-active .cm-content", "")
	await("#jp-main-statusbar", "(ipykernel) | Idle") // without a kernel, the cell would be skipped
	must(t, tab.Do(chromedp.KeyEvent("import os; os.system('echo $SLURMD_NODENAME >cell.txt'); 'says ' + str(6*7)")))
	click(`[data-command="notebook:run-cell-and-select-next"]`, "")
	await(".jp-OutputArea-output", "says 42")
	l.expect(l.here("muster pull cell.txt >/dev/null; cat cell.txt"), "n2")
	open.interrupt()
	open.expectStatus(0)
}
