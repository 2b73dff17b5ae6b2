package services

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

func (s *site) write(name, text string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o644); err != nil {
		s.t.Fatal(err)
	}
}

// reconfigure applies an edit of the current cluster file.
func (s *site) reconfigure(edit func(text string) string) {
	s.t.Helper()
	s.write("cluster.toml", edit(s.MustRun(s.dir, "muster", "conf", "show")))
	s.MustRun(s.dir, "muster", "conf", "apply", "cluster.toml")
}

// addTemplates adds the site's templates, by name.
func (s *site) addTemplates(scripts map[string]string) {
	s.t.Helper()
	s.reconfigure(func(text string) string {
		for name, script := range scripts {
			s.write(name+".sh", script)
			text += fmt.Sprintf("\n[[template]]\nname = '%s'\nscript = '%[1]s.sh'\n", name)
		}
		return text
	})
}

// wantOpenToFail checks that muster open prints no link, and an error that matches pattern.
func (s *site) wantOpenToFail(pattern string, args ...string) {
	s.t.Helper()
	out := s.Run(s.t.Context(), s.dir, "", "muster", append([]string{"open"}, args...)...)
	if out.Code != 1 || out.Stdout != "" || !regexp.MustCompile(pattern).MatchString(out.Stderr) {
		s.t.Errorf("muster open %v: got %+v, want an error with %s", args, out, pattern)
	}
}

// interruptOpen sends Ctrl-C to muster open once it has printed text.
func (s *site) interruptOpen(text string, args ...string) {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), filepath.Join(s.Bin, "muster"), append([]string{"open"}, args...)...)
	cmd.Dir = s.dir
	cmd.Env = s.Env()
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		s.t.Fatal(err)
	}
	defer time.AfterFunc(time.Minute, func() { cmd.Process.Kill() }).Stop()
	var seen string
	for lines := bufio.NewScanner(stderr); !strings.Contains(seen, text) && lines.Scan(); {
		seen += lines.Text() + "\n"
	}
	cmd.Process.Signal(os.Interrupt)
	io.Copy(io.Discard, stderr)
	if err := cmd.Wait(); err == nil || !strings.Contains(seen, text) {
		s.t.Errorf("got %v after\n%swant a failure after %q", err, seen, text)
	}
}

// newTemplateSite returns a cluster that adds the template app, and replaces editor.
func newTemplateSite(t *testing.T) *site {
	s := newSite(t, "--controllers", "1", "--nodes", "1", "--cpus", "4", "--mem", "4000")
	script := "#!/bin/sh\n# Our own\n#SBATCH --expose=/ --mem=500\nexec " + s.replicaScript("v1") + "\n"
	s.addTemplates(map[string]string{"app": script, "editor": script})
	return s
}

func TestOpen_StartsOneJobOfSiteTemplate(t *testing.T) {
	s := newTemplateSite(t)
	if list := s.asOwner("muster", "open"); !regexp.MustCompile(`\njupyter +JupyterLab.*\neditor +Our own\ntensorboard .*\napp +Our own$`).MatchString(list) {
		t.Errorf("got the list\n%s", list)
	}
	url := s.asOwner("muster", "open", "app", "-t", "7", "--mem-per-cpu=400")
	s.await("the link works", 5*time.Second, func() bool {
		_, err := call(http.MethodGet, url, s.token)
		return err == nil
	})
	for _, args := range []string{"open app", "open app --time=7"} {
		if again := s.asOwner("muster", strings.Fields(args)...); again != url {
			t.Errorf("%s: got %s, want %s again", args, again, url)
		}
	}
	s.MustRun(s.dir, "muster", "open", "app", "-J", "second", "-t", "8")
	s.wantOpenToFail("already have job 2 ", "app", "-J", "second", "-t", "9")
	s.wantOpenToFail("already have job 2 ", "app", "-J", "second", "argument")
	s.wantOpenToFail("already have job 2 ", "editor", "-J", "second")
	if got := s.asOwner("squeue", "-h", "-S", "i", "-o", "%j %l %m"); got != "app 7:00 400M\nsecond 8:00 500M" {
		t.Errorf("got the jobs\n%s", got)
	}
}

func TestOpen_InterruptCancelsOnlyItsOwnJob(t *testing.T) {
	s := newTemplateSite(t)
	s.interruptOpen("JobHeldUser", "app", "--hold")
	s.MustRun(s.dir, "sbatch", "--hold", "--expose", "-J", "app", "--wrap", "true")
	s.interruptOpen("JobHeldUser", "app")
	if got := s.asOwner("squeue", "-h", "-t", "all", "-S", "i", "-o", "%T"); got != "CANCELLED\nPENDING" {
		t.Errorf("got the jobs\n%s", got)
	}
}

func TestOpen_SaysWhatIsMissing(t *testing.T) {
	s := newTemplateSite(t)
	s.wantOpenToFail("(?s)pip install jupyterlab.*job 1 ended before it was ready", "jupyter", "--export=ALL,PATH=/nowhere")
	s.wantOpenToFail("no template named", "rstudio")
	s.wantOpenToFail("one job", "app", "--array=1-2")
	if got := s.asOwner("squeue", "-h", "-t", "all", "-o", "%i"); got != "1" {
		t.Errorf("got the jobs %q, want none after the first", got)
	}
}

// forward starts a command that leads to a web application, and returns the link that it prints.
func (s *site) forward(args ...string) string {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), filepath.Join(s.Bin, "muster"), args...)
	cmd.Dir = s.dir
	cmd.Env = s.Env()
	cmd.Stderr = s.t.Output()
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	stdout, err := cmd.StdoutPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { cmd.Wait() })
	link, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		s.t.Fatalf("muster %v has printed no link: %v", args, err)
	}
	return strings.TrimSpace(link)
}

func TestOpen_ForwardsWithoutGateway(t *testing.T) {
	s := newTemplateSite(t)
	const server = `import http.server, os, socketserver
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if self.headers["Authorization"] == "Bearer " + os.environ["MUSTER_SECRET"] else 401)
        self.end_headers()
    def log_message(*_): pass
socketserver.`
	const script = "#!/bin/sh\n#SBATCH --expose=/ --mem=500\nexec python3 -c '" + server + "%s, Handler).serve_forever()'\n"
	s.addTemplates(map[string]string{
		"port":   fmt.Sprintf(script, `TCPServer(("127.0.0.1", int(os.environ["MUSTER_PORT"]))`),
		"socket": fmt.Sprintf(script, `UnixStreamServer(os.environ["MUSTER_HTTP_SOCKET"]`),
	})
	wantAnswer := func(args ...string) {
		t.Helper()
		jar, _ := cookiejar.New(nil) // it cannot fail without options
		response, err := (&http.Client{Jar: jar, Transport: client.Transport}).Get(s.forward(args...))
		if err != nil || response.Body.Close() != nil || response.StatusCode != http.StatusOK {
			t.Errorf("muster %v: got %v, %v", args, response, err)
		}
	}
	s.reconfigure(func(text string) string { return strings.Replace(text, "*.localhost", "localhost", 1) })
	wantAnswer("open", "port")
	s.reconfigure(func(text string) string { return regexp.MustCompile(`\[gateway\]\nurl.*`).ReplaceAllString(text, "") })
	wantAnswer("open", "socket")
	wantAnswer("open", "socket") // while the first command still has the port
	wantAnswer("port-forward", "socket")
	s.wantOpenToFail("job 3 ended before it was ready", "jupyter", "--export=ALL,PATH=/nowhere")
}
