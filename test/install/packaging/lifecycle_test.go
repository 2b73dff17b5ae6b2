//go:build full

package packaging

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"muster/internal/version"
	"muster/test/framework/hosts"
)

// upgradeDir is where the hosts have the packages of a higher release.
const upgradeDir = "/upgrade"

// onAll runs a script as root on several hosts at once.
func onAll(t *testing.T, targets []*hosts.Host, script string) {
	t.Helper()
	var runs errgroup.Group
	for _, h := range targets {
		runs.Go(func() error {
			_, err := h.Run(script)
			return err
		})
	}
	if err := runs.Wait(); err != nil {
		t.Fatal(err)
	}
}

// expect runs a script and compares its trimmed output.
func expect(t *testing.T, h *hosts.Host, user, script, want string) {
	t.Helper()
	if got := h.MustRun(t, user, script); got != want {
		t.Errorf("%s@%s: %s\ngot  %q\nwant %q", user, h.Name, script, got, want)
	}
}

// joinCommand returns the command under a heading in the output of muster init.
func joinCommand(t *testing.T, output, heading string) string {
	t.Helper()
	match := regexp.MustCompile(`(?m)^` + heading + `.*\n +(muster join .*)\n +Token: (.*)$`).FindStringSubmatch(output)
	if match == nil {
		t.Fatalf("muster init printed no join command for %q:\n%s", heading, output)
	}
	return "echo " + match[2] + " | " + match[1]
}

func TestDeb_Lifecycle(t *testing.T) {
	t.Parallel()
	hosts.SkipIfUnavailable(t)
	g := hosts.StartConfig(t, hosts.Config{
		Names:  []string{"c1", "c2", "c3", "n1", "n2"},
		Mounts: map[string]string{hosts.PackageDir: hosts.Packages(t), upgradeDir: hosts.BuildPackages(t, "deb", "RELEASE=2")},
	})
	controllers := g.Hosts()[:3]
	nodes := g.Hosts()[3:]
	c1 := controllers[0]

	// Each host gets two commands: the installation, and muster init or muster join.
	onAll(t, g.Hosts(), hosts.InstallCommand(hosts.PackageDir, "muster"))
	onAll(t, g.Hosts(), "! pgrep muster") // installing starts nothing
	output := c1.MustRun(t, "root", "muster init")
	for _, c := range controllers[1:] {
		c.MustRun(t, "root", joinCommand(t, output, "Controllers"))
	}
	onAll(t, nodes, joinCommand(t, output, "Compute nodes"))
	awaitCluster(t, c1)
	expect(t, c1, "root", "ps -o user= -p $(systemctl show -P MainPID muster-ctld)", "muster")
	expect(t, c1, hosts.User, "srun --quiet -N2 hostname | sort", "n1\nn2")
	report := scheduleReport(t, c1)

	finishJob := startJob(t, c1, nodes)
	for _, c := range controllers {
		c.MustRun(t, "root", hosts.InstallCommand(upgradeDir, "muster"))
		awaitCluster(t, c1)
	}
	onAll(t, nodes, hosts.InstallCommand(upgradeDir, "muster"))
	awaitCluster(t, c1)
	for _, h := range g.Hosts() {
		expect(t, h, "root", "dpkg-query -W -f '${Version}' muster", version.Number+"-2")
		expectCurrentDaemons(t, h)
	}
	finishJob()
	c1.Await(t, "root", "test -s "+report)

	startJob(t, c1, nodes)
	for _, h := range []*hosts.Host{nodes[0], controllers[2]} {
		expectCleanRemoval(t, h, "apt-get remove -y muster")
		expectCleanRemoval(t, h, "apt-get purge -y muster")
	}

	// The kept keys and data are enough to return to the cluster.
	controllers[2].MustRun(t, "root", hosts.InstallCommand(upgradeDir, "muster")+" && systemctl enable --now muster-ctld")
	nodes[0].MustRun(t, "root", hosts.InstallCommand(upgradeDir, "muster")+" && systemctl enable --now muster-noded")
	c1.MustRun(t, "root", "scancel --user "+hosts.User)
	awaitCluster(t, c1)
}

// The scriptlets run under rpm, but on Debian, whose package database rpm cannot use for dependencies.
func TestRPM_Lifecycle(t *testing.T) {
	t.Parallel()
	hosts.SkipIfUnavailable(t)
	g := hosts.StartConfig(t, hosts.Config{
		Names:  []string{"c1"},
		Mounts: map[string]string{hosts.PackageDir: hosts.BuildPackages(t, "rpm"), upgradeDir: hosts.BuildPackages(t, "rpm", "RELEASE=2")},
	})
	h := g.Host("c1")
	const rpm = "rpm --force-debian --nodeps "
	h.MustRun(t, "root", rpm+"--install "+hosts.PackageDir+"/muster-[0-9]*.rpm && ! pgrep muster")
	h.MustRun(t, "root", "muster init --node")

	finishJob := startJob(t, h, g.Hosts())
	h.MustRun(t, "root", rpm+"--upgrade "+upgradeDir+"/muster-[0-9]*.rpm")
	h.Await(t, "root", "scontrol ping")
	expect(t, h, "root", "systemctl is-enabled muster-ctld muster-noded", "enabled\nenabled")
	expectCurrentDaemons(t, h)
	finishJob()

	startJob(t, h, g.Hosts())
	expectCleanRemoval(t, h, rpm+"--erase muster")
}

// awaitCluster waits until three controllers and two nodes respond.
func awaitCluster(t *testing.T, h *hosts.Host) {
	t.Helper()
	h.Await(t, "root", "scontrol ping | tee /dev/stderr | grep -c 'is UP' | grep -x 3")
	h.Await(t, "root", "sinfo -hN --responding -o %N | tee /dev/stderr | paste -s -d, | grep -x n1,n2")
}

// jobScript runs one step until the file "finish" exists, and then starts another.
const jobScript = `#!/bin/sh -e
srun sh -c 'echo before; touch started-$(hostname); until [ -e finish ]; do sleep 0.2; done; echo after'
srun echo next step`

// startJob submits a job from h and waits until it runs on all nodes. The returned function lets the
// job end, and checks that it was not disturbed.
func startJob(t *testing.T, h *hosts.Host, nodes []*hosts.Host) (finish func()) {
	t.Helper()
	var names []string
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	inDir := "cd " + h.MustRun(t, hosts.User, "mktemp -d -p ~") + " && "
	id := h.MustRun(t, hosts.User, inDir+"sbatch --parsable -o out -w "+strings.Join(names, ",")+" <<'END'\n"+jobScript+"\nEND")
	for _, name := range names {
		h.Await(t, hosts.User, inDir+"test -e started-"+name)
	}
	return func() {
		t.Helper()
		h.MustRun(t, hosts.User, inDir+"touch finish")
		h.Await(t, hosts.User, "sacct -nX -j "+id+" -o End | grep :")
		expect(t, h, hosts.User, "sacct -nXP --duplicates -j "+id+" -o State,ExitCode,Restarts", "COMPLETED|0:0|0")
		var want string
		for _, line := range []string{"before\n", "after\n", "next step\n"} {
			want += strings.Repeat(line, len(nodes))
		}
		expect(t, h, hosts.User, inDir+"cat out", strings.TrimSpace(want))
	}
}

// scheduleReport installs the documented cron table's line that writes a file, changed to run every
// minute, and returns the path of that file.
func scheduleReport(t *testing.T, h *hosts.Host) string {
	t.Helper()
	const page = "../../../docs/admin/reports.md"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	match := regexp.MustCompile(`(?m)^((?:[A-Z]+=.*\n)*)(?:[0-9*]+ +){5}(root .*muster report .* -o (\S+) .*)$`).FindStringSubmatch(string(text))
	if match == nil {
		t.Fatalf("%s has no cron line that writes a report to a file", page)
	}
	table := match[1] + "* * * * * " + match[2]
	report := match[3]
	h.MustRun(t, "root", "mkdir -p $(dirname "+report+") && cat >/etc/cron.d/muster <<'END'\n"+table+"\nEND")
	return report
}

// expectCurrentDaemons checks that no daemon still runs a replaced executable.
func expectCurrentDaemons(t *testing.T, h *hosts.Host) {
	t.Helper()
	h.Await(t, "root", "pgrep -x musterd")
	expect(t, h, "root", "for pid in $(pgrep -x musterd); do readlink /proc/$pid/exe; done | sort -u", "/usr/lib/muster/bin/musterd")
}

// expectCleanRemoval runs a command that removes the packages. It must end the daemons and jobs, and
// keep the configuration, keys and data.
func expectCleanRemoval(t *testing.T, h *hosts.Host, remove string) {
	t.Helper()
	const listKept = "find /etc/muster -type f -exec sha256sum {} + | sort && find /var/lib/muster -name '*.db' -o -name journal | sort | grep ."
	kept := h.MustRun(t, "root", listKept)
	h.MustRun(t, "root", remove)
	h.Await(t, "root", "! pgrep -a muster && ! pgrep -a -u "+hosts.User+" && ! systemctl is-active muster-jobs")
	expect(t, h, "root", listKept, kept)
	expect(t, h, "root", "find /usr/lib /usr/bin /etc/systemd -name 'muster*' ! -type d -o -name sbatch", "")
}
