//go:build full

package migration

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/test/framework/cluster"
)

// fill creates accounts and jobs with awkward text, and deletes some accounts that have usage.
const fill = `
m() { sacctmgr -i "$@"; }
m modify qos normal set priority=10 maxwall=7-0 maxjobsperuser=50
m add qos high,zero
m modify qos high set description=$'"a:b|c\nQOS - x"' preempt=zero usagefactor=2 gracetime=70 preemptexempttime=90 flags=denyonlimit,nodecay maxtresperuser=cpu=8,mem=1536
m modify qos zero set grpjobs=0 maxwall=0 maxtres=cpu=0 usagefactor=0
m add account sci description=$'"it\'s: a|b\nUser - x  "' organization=$'"caf\xc3\xa9"' qos=normal,high maxjobs=40 grptresmins=cpu=100000 fairshare=7
m add account old parent=sci
m add account '"a b|c:d"' parent=sci
m add account arts fairshare=3
m add user root,daemon account=sci,old,arts
m add user bin account='"a b|c:d"' partition=main wckey=k1,k2 maxsubmitjobs=0 adminlevel=operator
m modify user daemon where account=sci set qos+=zero priority=0
m add coordinator account=sci names=daemon
m add resource name=matlab server=flex count=10 percentallowed=50 cluster=old servertype=flexlm type=license
m modify account arts set flags=UsersAreCoords || true # since 24.05
m modify account arts set comment=$'"one\ntwo|"' || true # since 23.02
scontrol create reservation reservationname=daily start=now+2hours duration=60 users=root nodes=n1 corecnt=2 flags=daily
scontrol create reservation reservationname=now start=now duration=600 accounts=sci licenses=matlab@flex:1 flags=license_only

forged=$'x\n77|77|root\x1f0\x1f\nJobID|\'"'
mkdir $'dir\n|:'
b() { sbatch -Q -o /dev/null -t 5 "$@"; }
b -A sci -J "$forged" --comment "$forged" -D "$PWD/"$'dir\n|:' -L matlab@flex:2 --wrap $'sleep 2\nsrun bash -c "echo a\necho b"'
b -A arts -J $'caf\xc3\xa9 caf\xe9' -q normal -c 3 --wrap 'sleep 3'
b -A old -c 2 --wrap 'sleep 2'
b -A sci -q high -c 5 --wrap 'sleep 2; exit 3'
b -A sci --array=1-3 --wrap 'sleep 1'
b -A sci -n1 : -A sci -n1 -t 5 --wrap 'sleep 1'
b -A sci -J requeued --wrap 'sleep 2; scontrol requeuehold $SLURM_JOB_ID; sleep 60'
b -A sci -J held --hold --wrap true
b -A sci -J held --hold --array=1-9 --wrap true
until [ -z "$(squeue -h -t R,CG)" ] && [ "$(squeue -h -o %j | sort -u | xargs)" = "held requeued" ]; do sleep 1; done
scancel -u root
b -W -A sci -N2 --wrap 'sleep 2; scontrol update jobid=$SLURM_JOB_ID numnodes=1; sleep 2'
until ! sacct -a -n -X -o state | grep -E 'PENDING|RUNNING' && m delete user root,daemon where account=old; do sleep 1; done
m delete account old
scontrol update nodename=n2 state=drain reason=$'fan|broken\nold|n1|1|2'
sleep 2
scontrol update nodename=n2 state=resume
`

// guideCommands returns the commands of the guide that move data, in order.
func guideCommands(t *testing.T) []string {
	text, err := os.ReadFile("../../../docs/admin/migrating.md")
	if err != nil {
		t.Fatal(err)
	}
	var commands []string
	for _, m := range regexp.MustCompile(`(?m)^c1# (muster migrate .*)`).FindAllStringSubmatch(string(text), -1) {
		commands = append(commands, m[1])
	}
	return commands
}

func TestGuide_MovesEverything(t *testing.T) {
	s := startSlurm(t)
	s.sh("timeout 200 bash -ex <<'END'" + fill + "END")
	// slurmctld computes the fair shares once a minute.
	s.waitFor(`sshare -nP -o Account,RawUsage,NormUsage | awk -F'|' '$1 == "root" { all = $2 } $1 == " arts" { exit ($3 - $2 / all)^2 > 1e-6 }'`)
	s.sh(`mariadb --no-defaults -S mysql slurm_acct_db -e "
		update old_job_table set time_submit = time_submit - 40 * 86400, time_eligible = time_eligible - 40 * 86400, time_start = time_start - 40 * 86400 where id_job = 1;
		update old_step_table set time_start = time_start - 39 * 86400, time_end = time_end - 39 * 86400 where job_db_inx in (select job_db_inx from old_job_table where id_job = 1);
		update old_job_table set time_submit = time_submit - 800 * 86400, time_start = time_start - 800 * 86400, time_end = time_end - 800 * 86400 where id_job = 2"`)

	// Muster's commands come first in PATH, as for an administrator who uses both systems.
	var c *cluster.Cluster
	muster := func(script string) string {
		t.Helper()
		script = "export PATH=" + cluster.BinDir(t) + ":$PATH; " + script
		if c != nil {
			script = "export MUSTER_SOCKET=" + c.Socket() + "; " + script
		}
		return s.sh(script)
	}
	commands := guideCommands(t)
	if !slices.ContainsFunc(commands, func(c string) bool { return strings.Contains(c, "verify") }) {
		t.Fatalf("the guide does not verify: %q", commands)
	}
	for _, command := range commands {
		out := muster(command)
		t.Logf("%s\n%s", command, out)
		if strings.Contains(command, "migrate conf") {
			c = cluster.Up(t, "--conf", filepath.Join(s.dir, "cluster.toml"), "--controllers", "1")
		}
		if strings.Contains(command, "verify") && !strings.Contains(out, "fair-share factors of") {
			t.Error("fair share was not compared")
		}
	}
	if mode := s.sh("stat -c %a slurm.zip"); mode != "600" {
		t.Errorf("the archive has mode %s", mode)
	}
	s.sh("grep -q StoragePass slurm/slurmdbd.conf && test ! -e slurm/munge.key && ! grep -r " + databasePassword + " slurm")

	for _, query := range []string{
		"sacct -a -D -X -P -S now-1000days -E now -s CD,F,CA,RQ,RS -o JobIDRaw,JobName,Comment,WorkDir,SubmitLine,Account,State,Submit,End",
		"sacct -j 1 -P -o JobID,JobName,Start,End",
		"sacct -j 1.0 -P -o SubmitLine",
		"sacctmgr -nP show account format=account,description,organization",
		"sacctmgr -nP show qos format=name,description,priority,gracetime,preempt,preemptexempttime,grpjobs,maxwall,maxtres,maxtrespu,maxjobspu",
		"sacctmgr -nP show assoc format=account,user,partition,share,priority,maxjobs,maxsubmit,grptresmins,qos",
		"sacctmgr -nP show event event=node format=nodename,reason,timestart,timeend",
		"sacctmgr -nP show resource withclusters format=name,server,count,allowed,cluster,servertype",
	} {
		query += " | tr ' ' '\\n' | LC_ALL=C sort" // Muster's sacct prints a newline as a space, except with --json
		if diff := cmp.Diff(s.sh(query), muster(query)); diff != "" {
			t.Errorf("%s (-Slurm +Muster):\n%s", query, diff)
		}
	}

	if out := muster("sacct -j 1 --json"); !strings.Contains(out, `echo a\necho b`) || !strings.Contains(out, `x\n77|77|root`) {
		t.Errorf("newlines were lost:\n%s", out)
	}

	muster("sacctmgr -i modify qos normal set maxwall=-1; sacctmgr -i modify account arts set rawusage=0")
	s.sh("sacctmgr -i modify account sci set maxjobs=-1; sbatch -Q -W -A sci -t 1 -o /dev/null --wrap 'sleep 1'")
	s.waitFor(`test "$(sacct -a -n -X -o state | tail -1 | xargs)" = COMPLETED`)
	out := muster("sleep 1; muster migrate export slurm.zip; ! muster migrate verify slurm.zip")
	for _, want := range []string{"QOS normal: MaxWall", "account arts: RawUsage", "account sci: MaxJobs", "job records are missing"} {
		if !strings.Contains(out, want) {
			t.Errorf("verify does not report %q:\n%s", want, out)
		}
	}
	muster("muster migrate import slurm.zip; muster migrate verify slurm.zip")

	s.sh("sacctmgr -i modify account arts set parent=sci; sacctmgr -i delete user root,daemon where account=arts; sacctmgr -i modify user bin set newname=sys")
	t.Log(muster("sleep 2; muster migrate export slurm.zip; muster migrate import --clean slurm.zip; muster migrate verify slurm.zip"))
}
