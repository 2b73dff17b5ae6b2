//go:build full

package ansible

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"

	"muster/internal/version"
	"muster/test/framework/hosts"
	"muster/test/install/docs"
)

// imageSetup lets the user reach every host with SSH, and puts the packages where the guide expects them.
const imageSetup = `su alice -c 'ssh-keygen -q -t ed25519 -N "" -f ~/.ssh/id_ed25519 && cp ~/.ssh/id_ed25519.pub ~/.ssh/authorized_keys'
printf 'StrictHostKeyChecking accept-new\nLogLevel error\nConnectTimeout 5\n' >/etc/ssh/ssh_config.d/test.conf
ln -s /packages/*.deb ~alice`

// site is the guide's cluster, and the laptop that runs Ansible.
type site struct {
	t     *testing.T
	group *hosts.Group
}

func (s *site) root(host, script string) string {
	s.t.Helper()
	return s.group.Host(host).MustRun(s.t, "root", script)
}

func (s *site) user(host, script string) string {
	s.t.Helper()
	return s.group.Host(host).MustRun(s.t, hosts.User, script)
}

// inRepository begins a script on the laptop. It drops Ansible's connections, which would hang if their host was wiped.
const inRepository = "export LC_ALL=C.UTF-8; rm -rf ~/.ansible/cp; [ ! -d ~/mycluster ] || cd ~/mycluster; "

func (s *site) play(args string) string {
	s.t.Helper()
	return s.user("laptop", inRepository+"ansible-playbook "+args)
}

// playFails runs a playbook that must fail with some words.
func (s *site) playFails(args string, words ...string) {
	s.t.Helper()
	s.expectWords(s.user("laptop", inRepository+"! ansible-playbook -e muster_timeout=20s "+args), words...)
}

func (s *site) expectWords(out string, words ...string) {
	s.t.Helper()
	for _, word := range words {
		if !strings.Contains(out, word) {
			s.t.Errorf("the output lacks %q:\n%s", word, out)
		}
	}
}

func (s *site) must(errs ...error) {
	s.t.Helper()
	if err := errors.Join(errs...); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) wipe(name string) {
	s.t.Helper()
	h := s.group.Host(name)
	s.must(h.PowerOff(), h.ResetDisk(""), h.PowerOn())
}

// startJob starts a job with an endless step, and returns a function that checks that it has not been disturbed.
func (s *site) startJob(node string) (check func()) {
	s.t.Helper()
	id := s.user("login1", "sbatch --parsable --no-requeue --mem=100 -w "+node+` --wrap 'srun sh -c "echo \$\$; exec sleep infinity"'`)
	s.group.Host(node).Await(s.t, hosts.User, "test -s slurm-"+id+".out")
	return func() {
		s.t.Helper()
		s.user(node, "kill -0 $(cat slurm-"+id+".out)")
		s.user("login1", "squeue -h -j "+id+" -o %T | grep -x RUNNING && scancel "+id)
	}
}

// expectWhole checks that all hosts work, and that each controller has the guide's first job.
func (s *site) expectWhole() {
	s.t.Helper()
	for _, name := range []string{"c1", "c2", "c3"} {
		s.group.Host(name).Await(s.t, "root", `muster controllers list | tee /dev/stderr | grep -cE '(leader|follower) +yes.*(leading|following)' | grep -x 3`)
		s.root(name, "sacct -nXP -j 1 -o jobname,account,state | grep -x 'hostname|vision|COMPLETED'")
	}
	s.user("login1", "timeout 60 srun -N2 --mem=100 true || ! sinfo -R")
}

func TestPlaybook(t *testing.T) {
	hosts.SkipIfUnavailable(t)
	group := hosts.StartConfig(t, hosts.Config{
		Names:          []string{"c1", "c2", "c3", "login1", "n1", "n2", "laptop"},
		Mounts:         map[string]string{hosts.PackageDir: hosts.Packages(t), "/upgrade": hosts.BuildPackages(t, "deb", "RELEASE=2", "SYSROOT=")},
		DebianPackages: []string{"ansible-core"},
		Setup:          imageSetup,
	})
	for _, step := range []struct {
		name string
		run  func(*site)
	}{
		{"the guide builds a cluster", followGuide},
		{"a second run changes nothing", repeat},
		{"users cannot reach the staged secrets", checkStaging},
		{"the controllers do not run as root", checkControllerUser},
		{"drift is shown and reverted", revertDrift},
		{"bad files change nothing", refuseBadFiles},
		{"scripts beside the configuration are applied", applyScripts},
		{"each host can be wiped", wipeEach},
		{"a wiped controller waits for unreachable ones", wipeIsolated},
		{"two wiped controllers wait for a recovery", wipeMajority},
		{"an upgrade keeps jobs, and passes an unreachable host", upgrade},
		{"the controllers' port comes from the configuration", useOtherPort},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.run(&site{t, group}) }) {
			break
		}
	}
}

// followGuide runs the commands up to the guide's first job. The later steps run the others.
func followGuide(s *site) {
	guide, err := os.ReadFile("../../../docs/admin/ansible.md")
	s.must(err)
	guide, _, _ = bytes.Cut(guide, []byte("## Change it"))
	steps, err := docs.Parse(guide)
	s.must(err)
	for _, step := range steps {
		s.user(step.Hosts[0], inRepository+step.Text)
	}
	s.expectWhole()
	s.root("n1", "! grep -rsFf ~alice/mycluster/secrets/compute.secret /etc/muster /run/muster* /var/lib/muster /root /tmp")
}

func repeat(s *site) {
	const records = "muster audit; muster token list; pgrep musterd"
	before := s.root("c1", records)
	if out := s.play("site.yml -e muster_create=true"); strings.Count(out, "changed=0") != 6 {
		s.t.Errorf("want no change on six hosts:\n%s", out)
	}
	if after := s.root("c1", records); after != before {
		s.t.Errorf("got\n%s\nwant\n%s", after, before)
	}
}

// Ansible makes each new file readable by all before it sets the mode, so only the directory protects a secret.
func checkStaging(s *site) {
	s.root("n1", `printf '%s\n' '#!/bin/sh' 'stat -c %a /run/muster-ansible >/root/mode' 'exec /usr/bin/muster "$@"' | install /dev/stdin /usr/local/sbin/muster`)
	s.play("site.yml --limit n1 --check")
	s.expectWords(s.root("n1", "rm /usr/local/sbin/muster; cat /root/mode"), "700")
}

func checkControllerUser(s *site) {
	s.root("c1", "pgrep -u muster -f '^[^ ]*musterd ctld'")
}

const showLimits = "echo $(sinfo -h -o %l) $(sacctmgr -nP show assoc user=alice format=account,maxjobs)."

func revertDrift(s *site) {
	s.root("c1", "scontrol update PartitionName=main MaxTime=5 && sacctmgr -i modify account vision set MaxJobs=7")
	preview := s.play("site.yml --check --diff")
	s.expectWords(preview, "partition main: MaxTime: 5 -> 2880", "account vision: MaxJobs: 7 -> (none)")
	if strings.Contains(preview, "muster1-") {
		s.t.Error("the preview shows a secret")
	}
	s.expectWords(s.root("c1", showLimits), "5:00 vision|7.")
	s.playFails("site.yml --limit c2", "would drop changes that were made with scontrol")
	s.play("site.yml --limit c2 -e muster_force=true")
	s.expectWords(s.root("c1", showLimits), "2-00:00:00 vision|.")
}

func refuseBadFiles(s *site) {
	s.user("laptop", "touch empty && muster secrets generate --cluster mycluster other")
	before := s.root("c1", "muster audit; cat /etc/muster/cluster.toml")
	for _, variable := range []string{"muster_config=$HOME/empty", "muster_accounts=$HOME/empty", "muster_secrets=$HOME/other"} {
		s.playFails("site.yml --limit c1 -e "+variable, "non-zero return code")
	}
	if after := s.root("c1", "muster audit; cat /etc/muster/cluster.toml; test ! -e /run/muster-ansible"); after != before {
		s.t.Errorf("got\n%s\nwant\n%s", after, before)
	}
}

func applyScripts(s *site) {
	s.user("laptop", inRepository+`mkdir templates && printf '#!/bin/sh\n#SBATCH --expose\n' > templates/board.sh &&
printf '[[template]]\nname = "board"\nscript = "templates/board.sh"\n' >> cluster.toml`)
	s.play("site.yml --limit c1")
	s.expectWords(s.root("c1", "muster conf show"), "#SBATCH --expose")
}

func wipeEach(s *site) {
	// Neither a new secret nor the option that was meant for the first run does harm.
	s.user("laptop", inRepository+"muster secrets generate --cluster mycluster --replace compute secrets")
	for _, name := range []string{"c1", "c2", "c3", "login1", "n1", "n2"} {
		checks := map[string]func(){"n1": s.startJob("n1"), "n2": s.startJob("n2")}
		delete(checks, name)
		s.wipe(name)
		s.play("site.yml -e muster_create=true")
		for _, check := range checks {
			check()
		}
		s.expectWhole()
	}
}

func wipeIsolated(s *site) {
	check := s.startJob("n1")
	c2, c3 := s.group.Host("c2"), s.group.Host("c3")
	s.must(c2.Disconnect(), c3.Disconnect())
	s.wipe("c1")
	s.playFails("site.yml --limit c1 -e muster_create=true", "c2:6817", "c3:6817")
	s.root("c1", "! pgrep musterd")
	s.must(c2.Reconnect(), c3.Reconnect())
	s.play("site.yml --limit muster_controllers")
	check()
	s.expectWhole()
}

func wipeMajority(s *site) {
	check := s.startJob("n1")
	s.wipe("c1")
	s.wipe("c2")
	s.playFails("site.yml --limit muster_controllers -e muster_create=true", "recover")
	s.root("c3", "systemctl stop muster-ctld && muster controllers recover --data /var/lib/muster/ctld && systemctl start muster-ctld")
	s.play("site.yml --limit muster_controllers")
	check()
	s.expectWhole()
}

func upgrade(s *site) {
	check := s.startJob("n1")
	s.user("laptop", inRepository+"rm packages/* && cp /upgrade/muster_*.deb packages")
	first := s.group.Host("login1") // it has a batch to itself
	s.must(first.Disconnect())
	s.playFails("upgrade.yml", "UNREACHABLE")
	s.expectWords(s.root("n2", "dpkg-query -W muster"), version.Number+"-2")
	s.must(first.Reconnect())
	s.play("upgrade.yml --limit login1")
	for _, h := range s.group.Hosts()[:6] {
		s.expectWords(s.root(h.Name, "dpkg-query -W muster"), version.Number+"-2")
	}
	check()
	s.expectWhole()
}

func useOtherPort(s *site) {
	for _, name := range []string{"c1", "c2", "c3", "login1"} {
		s.wipe(name)
	}
	s.user("laptop", inRepository+`sed -i '/^name = "c[123]"/a port = 7817' cluster.toml`)
	s.play("site.yml --limit '!muster_nodes' -e muster_create=true -e muster_timeout=2m")
	s.expectWords(s.root("login1", "muster controllers list"), "c1:7817")
}
