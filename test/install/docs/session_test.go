//go:build full

package docs

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/conf"
	"muster/test/framework/hosts"
)

const (
	retryTimeout  = 2 * time.Minute
	retryInterval = 500 * time.Millisecond
)

// prepareScript gives root the packages in the working directory, and answers apt's question. It also adds an empty
// kernel log, which servers have and these containers lack.
const prepareScript = `ln -s ` + hosts.PackageDir + `/*.deb .
echo 'APT::Get::Assume-Yes "true";' >/etc/apt/apt.conf.d/90assume-yes
touch /dev/kmsg`

// commandScript runs a command as if the user's shell had stayed open. The output goes through a
// file, so that a background process can keep writing to it.
const commandScript = `state=/tmp/docs-shell-$USER
output=$(mktemp)
[ ! -f "$state" ] || . "$state"
(
trap '{ export -p; printf "cd %%q\n" "$PWD"; } >"$state"' EXIT
set -e -o pipefail
%s
) >"$output" 2>&1
status=$?
cat "$output"
exit $status`

// baseConfig is the cluster file into which Check merges a fragment.
const baseConfig = `[[node]]
names = "n[1-2]"
cpus = 64
memory = "256G"
[[partition]]
name = "main"
nodes = "ALL"
`

// TestQuickStart runs the README and the quick start on hosts of its own.
func TestQuickStart(t *testing.T) {
	hosts.SkipIfUnavailable(t)
	t.Parallel()
	runPages(t, map[string]string{hosts.PackageDir: hosts.Packages(t)}, readmePage, quickStartPage)
}

// TestMigration runs the migration guide on hosts of its own.
func TestMigration(t *testing.T) {
	hosts.SkipIfUnavailable(t)
	t.Parallel()
	runPages(t, map[string]string{hosts.PackageDir: hosts.Packages(t)}, migrationPage)
}

// TestGuides installs a cluster and runs the other guides on it. The guides that replace hosts
// come last.
func TestGuides(t *testing.T) {
	hosts.SkipIfUnavailable(t)
	t.Parallel()
	pages := slices.Clone(installationPages)
	for _, page := range listPages(t, "docs/admin/*.md") {
		if _, hasDirectives := loadPage(t, page); hasDirectives && !slices.Contains(completePages, page) && page != kubernetesPage {
			pages = append(pages, page)
		}
	}
	mounts := map[string]string{
		hosts.PackageDir: hosts.Packages(t),
		"/root/upgrade":  hosts.BuildPackages(t, "deb", "RELEASE=2"),
	}
	runPages(t, mounts, append(pages, operationPages...)...)
}

// session runs steps on one group of hosts.
type session struct {
	group         *hosts.Group
	abbreviations Abbreviations
}

// runPages boots the hosts that the pages name and runs their steps. It stops at the first failure,
// because later steps depend on earlier ones.
func runPages(t *testing.T, mounts map[string]string, pages ...string) {
	steps := map[string][]Step{}
	var names []string
	for _, page := range pages {
		steps[page], _ = loadPage(t, page)
		for _, step := range steps[page] {
			names = append(names, step.Hosts...)
		}
	}
	slices.Sort(names)
	group := hosts.StartConfig(t, hosts.Config{Names: slices.Compact(names), Mounts: mounts})
	s := &session{group: group, abbreviations: Abbreviations{}}
	for _, host := range s.group.Hosts() {
		host.MustRun(t, "root", prepareScript)
	}
	for _, page := range pages {
		for _, step := range steps[page] {
			start := time.Now()
			if err := s.runStep(step); err != nil {
				t.Fatalf("%s:%d: %v", page, step.Line, err)
			}
			summary, _, _ := strings.Cut(step.Text, "\n")
			t.Logf("%s:%d: %s %v %s (%.1f s)", page, step.Line, step.Action, step.Hosts, summary, time.Since(start).Seconds())
		}
	}
}

// runStep runs a step on one host after another. Skipped and unmarked steps have no hosts.
func (s *session) runStep(step Step) error {
	if step.Action == Check {
		return checkConfig(step.Text)
	}
	for _, name := range step.Hosts {
		host := s.group.Host(name)
		var err error
		switch step.Action {
		case Run:
			err = s.runCommand(host, step)
		case Append:
			err = writeFile(host, ">>"+step.Path, step.Text)
		case Merge:
			err = mergeFile(host, step.Path, step.Text)
		case Cron:
			err = runCrontab(host, step.Text)
		}
		if err != nil {
			return fmt.Errorf("on %s: %w", name, err)
		}
	}
	return nil
}

func (s *session) runCommand(host *hosts.Host, step Step) error {
	attempt := func() error {
		output, err := host.RunWithInput(step.User, fmt.Sprintf(commandScript, s.abbreviations.Expand(step.Text)), s.abbreviations.Expand(step.Input))
		exit, failed := errors.AsType[*exec.ExitError](err)
		switch {
		case err != nil && (!failed || !exit.Exited()):
			return err
		case failed && !step.Fails:
			return fmt.Errorf("%s: %w\n%s", step.Text, exit, output)
		case !failed && step.Fails:
			return fmt.Errorf("%s: succeeded, but should fail\n%s", step.Text, output)
		case !s.abbreviations.Match(step, output):
			return fmt.Errorf("%s printed:\n%s\nThe page shows:\n%s", step.Text, output, strings.Join(step.Output, "\n"))
		}
		return nil
	}
	if step.Retry {
		return retry(attempt)
	}
	return attempt()
}

// retry calls attempt until it succeeds, and returns its last error after retryTimeout.
func retry(attempt func() error) error {
	deadline := time.Now().Add(retryTimeout)
	for {
		err := attempt()
		if err == nil || time.Now().After(deadline) {
			return err
		}
		time.Sleep(retryInterval)
	}
}

// writeFile writes text, which ends in a newline, with a shell redirection such as ">/etc/motd".
func writeFile(host *hosts.Host, redirection, text string) error {
	_, err := host.Run("cat " + redirection + " <<'END_OF_FILE'\n" + text + "END_OF_FILE")
	return err
}

func mergeFile(host *hosts.Host, path, fragment string) error {
	file, err := host.Run("cat " + path)
	if err != nil {
		return err
	}
	// Comments mark the controllers that muster join added, and merging drops comments.
	merged, err := MergeTOML(conf.WithJoinedControllers(file, nil), fragment)
	if err != nil {
		return err
	}
	return writeFile(host, ">"+path, conf.CopyJoinedControllers(merged, file))
}

func checkConfig(fragment string) error {
	merged, err := MergeTOML(baseConfig, fragment)
	if err != nil {
		return err
	}
	_, err = conf.Parse("cluster.toml", []byte(merged))
	return err
}

// runCrontab has the cron daemon run each entry of a file in /etc/cron.d, and fails unless the
// command succeeds. To avoid waiting for the schedule, it makes the entry a boot job and restarts
// cron as if the host had booted.
func runCrontab(host *hosts.Host, crontab string) error {
	entries := crontabPattern.FindAllStringSubmatch(crontab, -1)
	if entries == nil {
		return errors.New("the block has no crontab entry")
	}
	variables := crontabPattern.ReplaceAllString(crontab, "")
	for _, entry := range entries {
		user, command, _ := strings.Cut(entry[1], " ")
		file := fmt.Sprintf("%s@reboot %s (%s) >/tmp/cron.out 2>&1; echo $? >/tmp/cron.status\n", variables, user, command)
		if err := writeFile(host, ">/etc/cron.d/docs-test", file); err != nil {
			return err
		}
		_, err := host.Run("rm -f /run/crond.reboot /tmp/cron.out /tmp/cron.status && systemctl reset-failed cron && systemctl restart cron")
		if err != nil {
			return err
		}
		err = retry(func() error {
			_, err := host.Run("test -s /tmp/cron.status")
			return err
		})
		if err != nil {
			return fmt.Errorf("cron did not run %q: %w", entry[0], err)
		}
		if _, err := host.Run("rm /etc/cron.d/docs-test; cat /tmp/cron.out; exit $(cat /tmp/cron.status)"); err != nil {
			return fmt.Errorf("%q failed: %w", entry[0], err)
		}
	}
	return nil
}
