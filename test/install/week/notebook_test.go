//go:build full

package week

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"muster/test/e2e/browser"
	"muster/test/framework/poll"
)

// laptopConfig is the SSH configuration of bob's laptop, which is the test's machine. It takes the private key, and the
// network namespace and address of the server.
const laptopConfig = `IdentityFile %s
UserKnownHostsFile /dev/null
StrictHostKeyChecking no
LogLevel error
ExitOnForwardFailure yes
ProxyCommand nsenter --net=%s bash -c 'exec 3<>/dev/tcp/%s/22; cat <&3 & cat >&3; kill $!'
`

// startSSH runs an ssh command line on the laptop until ctx ends, and returns its output.
func (w *week) startSSH(ctx context.Context, t *testing.T, args ...string) *bufio.Scanner {
	t.Helper()
	config := filepath.Join(t.TempDir(), "config")
	key := filepath.Join(w.lab.Group.Dir, "home/bob/.ssh/id_ed25519")
	must(t, os.WriteFile(config, fmt.Appendf(nil, laptopConfig, key, w.lab.Group.NetworkNamespace(), w.gpu2.Address), 0o600))
	cmd := exec.CommandContext(ctx, args[0], append([]string{"-F", config}, args[1:]...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	out, err := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	must(t, errors.Join(err, cmd.Start()))
	t.Cleanup(func() { cmd.Wait() })
	return bufio.NewScanner(out)
}

// connection is a login with muster open, and the ssh -L that it has printed.
type connection struct {
	link    *url.URL
	socket  string // on the server
	printed string
	lose    func()
}

// openNotebook logs in to the server that runs no controller, and does what muster open says.
func (w *week) openNotebook(t *testing.T) *connection {
	t.Helper()
	ctx, lose := context.WithTimeout(t.Context(), 10*time.Minute)
	c := &connection{lose: lose}
	lines := w.startSSH(ctx, t, "ssh", "-tt", "bob@gpu2", "PATH=$PATH:"+jupyterPrefix+"/bin muster open jupyter --gpus=1 -w gpu1")
	for !strings.Contains(c.printed, "http://") && lines.Scan() {
		c.printed += lines.Text() + "\n"
	}
	command := regexp.MustCompile(`ssh -N -L \d+:(\S+) \S+`).FindStringSubmatch(c.printed)
	link, err := url.Parse(lines.Text())
	if command == nil || err != nil {
		t.Fatalf("muster open has printed no command or no link:\n%s", c.printed)
	}
	c.link, c.socket = link, command[1]
	w.startSSH(ctx, t, strings.Fields(command[0])...)
	poll.Until(t, "ssh -L listens", c.isListening)
	return c
}

func (c *connection) isListening() bool {
	conn, err := net.Dial("tcp", c.link.Host)
	return err == nil && conn.Close() == nil
}

// openLink starts a new browser.
func (c *connection) openLink(t *testing.T) *browser.Tab {
	t.Helper()
	tab, err := browser.Open(t.Context())
	if errors.Is(err, browser.ErrNotInstalled) {
		t.Skip("needs the package chromium, which make test-full installs as root")
	}
	must(t, err)
	t.Cleanup(tab.Close)
	must(t, tab.Do(chromedp.Navigate(c.link.String())))
	return tab
}

func (w *week) useNotebook(t *testing.T) {
	first := w.openNotebook(t)
	tab := first.openLink(t)
	click(t, tab, ".jp-LauncherCard[data-category=Notebook]", "Python")
	runCell(t, tab, "import os; answer = 6*7; os.environ['SLURMD_NODENAME'] + ' says ' + str(answer)", "gpu1 says 42")
	wantText(t, w.gpu2.MustRun(t, "bob", "muster logs jupyter"), "Will shut down after 3600 seconds", "Culling kernels with idle durations > 7200")
	w.wantClosedToOthers(t, first)

	first.lose()
	tab.Close()
	poll.Until(t, "ssh -L has ended", func() bool { return !first.isListening() })
	w.gpu2.Await(t, "root", "! pgrep -u bob -x muster")
	second := w.openNotebook(t)
	wantText(t, second.printed, "You already have job", first.link.String())
	runCell(t, second.openLink(t), "answer * 101", "4242") // only the same kernel knows it
}

// wantClosedToOthers lets carol try every way in, even with the link.
func (w *week) wantClosedToOthers(t *testing.T, c *connection) {
	get := "curl -sS -L -b /dev/null -o /dev/null -w %{http_code} "
	id := w.gpu2.MustRun(t, "bob", "squeue --me -h -o %i")
	port, secret, _ := strings.Cut(w.gpu2.MustRun(t, "bob", "muster ssh "+id+` 'echo $MUSTER_PORT $MUSTER_SECRET'`), " ")
	for script, want := range map[string]string{
		get + c.link.String(): "200",
		get + "--unix-socket " + c.socket + " " + c.link.Host: "403",
	} {
		wantText(t, w.gpu2.MustRun(t, "bob", script), want)
	}
	for _, script := range []string{
		get + c.link.String(),
		get + "--unix-socket " + c.socket + " " + c.link.String(),
		"ssh gpu1 " + get + "localhost:" + port + "/api",
		get + "gpu1:" + port + "/api",
	} {
		wantText(t, w.gpu2.MustRun(t, "carol", "! "+script), "000")
	}
	wantText(t, w.gpu2.MustRun(t, "carol", "! muster port-forward "+id), "belongs to another user")
	for _, server := range w.lab.Servers {
		visible := server.MustRun(t, "carol", "ps -eww -o args; cat ~bob/slurm-*.out; scontrol show job "+id)
		if strings.Contains(visible, secret) || strings.Contains(visible, c.link.RawQuery) {
			t.Errorf("carol finds a secret on %s in:\n%s", server.Name, visible)
		}
	}
}

// runCell types code into the active cell of the notebook, runs it, and waits for its result.
func runCell(t *testing.T, tab *browser.Tab, code, result string) {
	t.Helper()
	click(t, tab, ".jp-Cell.jp-mod-active .cm-content", "")
	await(t, tab, "#jp-main-statusbar", "(ipykernel) | Idle") // without a kernel, the cell would be skipped
	must(t, tab.Do(chromedp.KeyEvent(code)))
	click(t, tab, `[data-command="notebook:run-cell-and-select-next"]`, "")
	await(t, tab, ".jp-OutputArea-output", result)
}

// await waits for an element.
func await(t *testing.T, tab *browser.Tab, selector, text string) {
	t.Helper()
	if err := tab.WaitFor(element(selector, text)); err != nil {
		page, _ := browser.Evaluate[string](tab, "document.body.innerText")
		t.Fatalf("%v; the page shows:\n%s\n%s", err, page, tab.Problems())
	}
}

// element returns an expression for the first visible element that matches a selector and contains text.
func element(selector, text string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)].find((e) => e.checkVisibility() && e.textContent.includes(%q))`, selector, text)
}

func click(t *testing.T, tab *browser.Tab, selector, text string) {
	t.Helper()
	await(t, tab, selector, text)
	must(t, tab.WaitFor(`!document.getElementById("jupyterlab-splash")`))
	must(t, tab.Do(chromedp.Click(chromedp.JSPath(element(selector, text)))))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
