//go:build full

package browser

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"muster/test/framework/poll"
)

// screenText is an expression for the visible rows of the output viewer.
const screenText = `[...document.querySelectorAll(".xterm-rows > div")].map((row) => row.textContent.trimEnd()).join("\n").trimEnd()`

// waitForScreen waits until the viewer's rows match a regular expression.
func (p *page) waitForScreen(pattern string) {
	p.t.Helper()
	p.check(p.WaitFor("new RegExp(" + quote(pattern) + ").test(" + screenText + ")"))
}

// saveAs takes a screenshot if -screenshots is given.
func (p *page) saveAs(name string) {
	p.t.Helper()
	if *screenshotDir != "" {
		p.check(os.MkdirAll(*screenshotDir, 0o755))
		p.check(p.Screenshot(filepath.Join(*screenshotDir, name+".png")))
	}
}

const nestedBars = `
import os, time
from tqdm import tqdm
print("\033[32mtraining\033[0m", flush=True)
for epoch in tqdm(range(3), desc="epochs", mininterval=0):
    for batch in tqdm(range(200), desc="batches", leave=False, mininterval=0, miniters=1):
        while batch == 100 and not os.path.exists(f"go{epoch}"):
            time.sleep(0.1)
print("done")
`

// epochBars prints ten bars of 2,000 updates, each followed by a line.
const epochBars = `for e in 0 1 2 3 4 5 6 7 8 9; do seq 2000 | sed "s/.*/\repoch $e: $(printf %%0%dd 0) &/" | tr -d '\n'; printf '\nloss %%s\n' $e; done`

// holdScreen keeps xterm.js from drawing and from handling writes, which it does on a timer.
// releaseScreen lets it continue, and returns the first error that follows.
const holdScreen = `{
	const original = { setTimeout, requestAnimationFrame };
	window.heldWrites = [];
	window.setTimeout = (run, delay) => String(run).includes("_innerWrite") ? heldWrites.push(run) : original.setTimeout.call(window, run, delay);
	window.requestAnimationFrame = () => -1;
	window.releaseScreen = () => new Promise((done) => {
		Object.assign(window, original);
		addEventListener("error", (event) => done(event.message));
		heldWrites.forEach((run) => run());
		setTimeout(() => requestAnimationFrame(() => done("")));
	});
	true
}`

func TestOutput(t *testing.T) {
	s := newSite(t, "1", "")
	p := s.signIn(t, s.admin)
	open := func(t *testing.T, args ...string) (*page, string) {
		id := s.sbatch(t, args...)
		sub := &page{Tab: p.Tab, t: t}
		sub.visit("/jobs/" + id)
		return sub, id
	}

	t.Run("leave while the screen is cleared", func(t *testing.T) {
		p := &page{Tab: p.Tab, t: t}
		id := s.sbatch(t, "--wait", "--wrap=echo hello")
		evaluate[bool](p, holdScreen)
		evaluate[bool](p, `history.pushState(null, "", "/jobs/`+id+`"), dispatchEvent(new PopStateEvent("popstate"))`)
		p.check(p.WaitFor(`heldWrites.length > 0 && document.querySelector(".xterm")`))
		p.click("Services")
		p.check(p.WaitFor(`!document.querySelector(".xterm")`))
		if problem := evaluate[string](p, "releaseScreen()"); problem != "" {
			t.Errorf("the closed viewer was used: %s", problem)
		}
	})

	t.Run("follow nested tqdm bars", func(t *testing.T) {
		if exec.Command("/usr/bin/python3", "-c", "import tqdm").Run() != nil {
			t.Skip("needs the package python3-tqdm, which make test-full installs as root")
		}
		p, _ := open(t, "--wrap=/usr/bin/python3 -c '"+nestedBars+"'")
		for epoch := range 3 {
			p.waitForScreen(fmt.Sprintf(`^training\nepochs: .* %d/3 .*\nbatches: .* 100/200 .*$`, epoch))
			p.waitForText("Following")
			if epoch == 1 {
				p.saveAs("output-nested-bars")
			}
			s.RunAs(t, s.admin, s.dir, "/usr/bin/touch", fmt.Sprint("go", epoch))
		}
		p.waitForScreen(`^training\nepochs: 100%.*\ndone$`)
		if !evaluate[bool](p, `getComputedStyle(document.querySelector(".xterm-rows span")).color !== getComputedStyle(document.querySelector(".xterm-rows")).color`) {
			t.Error("the first line has no color")
		}
	})

	t.Run("each progress bar takes one line", func(t *testing.T) {
		for _, width := range []int{55, 130} { // the second is wider than the page
			p, _ := open(t, "--wrap="+fmt.Sprintf(epochBars, width))
			p.waitForStatus("Completed")
			p.waitForScreen(`^(epoch \d: 0+ 2000\nloss \d\n?){10}$`)
		}
	})

	t.Run("opens on the file with content", func(t *testing.T) {
		p, _ := open(t, "-o", "%j.out", "-e", "%j.err", "--wrap=echo Traceback >&2; exit 1")
		p.waitForScreen("^Traceback$")
	})

	t.Run("files of steps", func(t *testing.T) {
		p, id := open(t, `--wrap=srun -o log-%j.out sh -c "echo boom; exit 3"`)
		p.click("0.stdout: log-" + id + ".out (5 B)")
		p.waitForScreen("^boom$")
		p.saveAs("output-steps")
	})

	t.Run("the whole file is reachable", func(t *testing.T) {
		p, id := open(t, "--wrap=seq 1000000 | sed 's/^/line /'")
		p.waitForStatus("Completed")
		p.waitForScreen("line 1000000$")
		p.click("Start")
		p.waitForScreen("^line 1\n")
		p.click("Later")
		p.waitForScreen("^line 5001\n")
		p.click("Earlier")
		p.waitForScreen("line 5000$")
		p.fill("search", "LINE 654321\n")
		p.click("line 654321")
		p.waitForScreen("line 654320\nline 654321\nline 654322")
		p.click("Full height")
		p.check(p.WaitFor(`document.querySelectorAll(".xterm-rows > div").length > 40`))
		p.saveAs("output-search")
		got := len(p.download("Download"))
		if info, err := os.Stat(filepath.Join(s.dir, "slurm-"+id+".out")); err != nil || info.Size() != int64(got) {
			t.Errorf("downloaded %d bytes of %v (%v)", got, info, err)
		}
	})

	t.Run("pages of files and of matches", func(t *testing.T) {
		p, _ := open(t, "--wait", "--wrap=seq -f 'match %g' 130; srun --overcommit -n105 -o task-%t.out true")
		p.click("More files")
		p.waitForText("101–106 of 106 files")
		p.click("Previous files")
		p.waitForText("1–100 of 106 files")
		p.fill("search", "match\n")
		p.waitForText("100 found so far")
		p.click("Search further")
		p.waitForText("30 found")
	})

	t.Run("hostile log", func(t *testing.T) {
		p, _ := open(t, `--wrap=printf '\033[38;2;200;0;0mfirst\033[0m\n\033]0;pwned\007\033]8;;http://x\007link\033]8;;\007x\033[2147483647b\033[2147483647L\033[6n\033c\033[2J\033[3J\033[?1049h\033(0\nlast\n'`)
		p.waitForScreen("^first\nlinkx\nlast$")
		if evaluate[bool](p, `document.title.includes("pwned") || document.querySelector("[class*=xterm-underline]") !== null`) {
			t.Error("the log has set the title or made a link")
		}
	})

	t.Run("first screen of a gigabyte", func(t *testing.T) {
		p, id := open(t, "-o", "huge.out", "--open-mode=append", "--wrap=truncate -s 1G huge.out; seq 100000")
		p.waitForStatus("Completed")
		start := time.Now()
		p.visit("/jobs/" + id)
		p.waitForScreen("100000$")
		t.Logf("the page took %v", time.Since(start))
		p.fill("search", "77777\n")
		p.click("77777")
		p.waitForScreen("77776\n77777\n77778")
	})

	t.Run("edit and resubmit", func(t *testing.T) {
		p, id := open(t, "--job-name=kept name", "--wrap=exit 1")
		p.waitForStatus("Failed")
		p.waitForText("sbatch --parsable --job-name=kept name")
		p.click("Edit and resubmit")
		p.fill("script", "#!/bin/sh\n#SBATCH --mem=77\necho $SLURM_JOB_NAME $SLURM_MEM_PER_NODE $PWD\n")
		p.saveAs("resubmit")
		p.click("Submit job")
		p.waitForScreen("^kept name 77 " + regexp.QuoteMeta(s.dir) + "$")
		if strings.HasSuffix(evaluate[string](p, "location.pathname"), "/"+id) {
			t.Error("the page still shows the original job")
		}
	})
}

func TestArray_RerunFailures(t *testing.T) {
	s := newSite(t, "1", "")
	other := s.sbatch(t, "--job-name=other", "--wrap=exit 1")
	id := s.sbatch(t, "--array=0-4999", "--mem=10", "-o", "/dev/null",
		"--wrap=if [ -e fixed ]; then echo $SLURM_ARRAY_TASK_ID >> fixed; else exit $((SLURM_ARRAY_TASK_ID%23==7)); fi")
	awaitEmptyQueue := func() {
		poll.UntilWithin(t, 10*time.Minute, "the array to end", func() bool { return s.RunAs(t, s.admin, s.dir, "squeue", "-h", "-o%i") == "" })
	}
	awaitEmptyQueue()

	p := s.signIn(t, s.admin, "jobs")
	p.waitForText("218 failed, 4,782 completed")
	p.check(p.WaitFor(control(other)))
	p.waitForText("1–2 of 2")
	p.visit("/jobs?state=failed")
	p.click("5,000 tasks")
	p.waitForText("List all failed tasks")
	p.saveAs("array-row")
	p.click("List all failed tasks")
	p.waitForText("1–50 of 218")

	p.visit("/jobs/" + id)
	p.waitForText("--array=7-4998:23")
	p.saveAs("array-failures")
	s.RunAs(t, s.admin, s.dir, "/usr/bin/touch", "fixed")
	p.click("Rerun failed tasks")
	p.click("Submit 218 tasks")
	p.check(p.WaitFor(`location.pathname !== "/jobs/` + id + `"`))
	awaitEmptyQueue()
	if got, want := s.RunAs(t, s.admin, s.dir, "/usr/bin/sort", "-n", "fixed"), s.RunAs(t, s.admin, s.dir, "/usr/bin/seq", "7", "23", "4999"); got != want {
		t.Errorf("these tasks ran again: %s", strings.Fields(got))
	}
}
