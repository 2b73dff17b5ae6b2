package lab

import (
	"regexp"
	"strings"
	"testing"

	"muster/test/framework/hosts"
	"muster/test/framework/lab"
	"muster/test/framework/smalldisk"
)

// runJob runs a batch job to its end after the shell commands before, and returns its ID and output.
func runJob(t *testing.T, h *hosts.Host, user, before, script string) (id, output string) {
	t.Helper()
	out := h.MustRun(t, user, "set -e\n"+before+"\nid=$(sbatch --parsable --wait <<'END' || :\n#!/bin/bash\n"+script+"\nEND\n)"+`
while [ -n "$(squeue -hj $id 2>/dev/null)" ]; do sleep 0.05; done
echo $id; muster logs $id`)
	id, output, _ = strings.Cut(out, "\n")
	return id, strings.TrimSpace(output)
}

func wantOutput(t *testing.T, h *hosts.Host, user, before, script, want string) {
	t.Helper()
	if _, got := runJob(t, h, user, before, script); got != want {
		t.Errorf("%s's job printed:\n%s\nwant:\n%s", user, got, want)
	}
}

// keptDir returns where muster why says that a job's temporary files are, or "".
func keptDir(t *testing.T, h *hosts.Host, user, id string) string {
	t.Helper()
	if m := regexp.MustCompile(`cp -a (\S+) DEST`).FindStringSubmatch(h.MustRun(t, user, "muster why "+id)); m != nil {
		return m[1]
	}
	return ""
}

func TestTemporarySpace(t *testing.T) {
	t.Parallel()
	h := lab.Start(t, lab.Config{Servers: 1}).Servers[0]

	t.Run("a job finds nothing that another has left", func(t *testing.T) {
		const dirs = "/tmp /var/tmp /dev/shm /run/lock"
		id, _ := runJob(t, h, "bob", "", "for d in "+dirs+`; do mkdir $d/data; echo bob >$d/data/train.csv; done
chmod 777 /tmp; touch /dev/mqueue/q; ipcmk -M 4096`)
		wantOutput(t, h, "alice", "", "find "+dirs+" /dev/mqueue -mindepth 1; ipcs -m | grep bob; for d in "+dirs+`; do
mkdir $d/data; echo alice >$d/data/train.csv; srun cat $d/data/train.csv; done`, "alice\nalice\nalice\nalice")
		h.MustRun(t, "root", "! find "+dirs+" /dev/mqueue -user bob | grep . && ! ipcs | grep bob")

		kept := keptDir(t, h, "bob", id)
		wantText(t, h.MustRun(t, "bob", "srun cp -a "+kept+" fetched && cat fetched/_tmp/data/* fetched/_var_tmp/data/*"), "bob\nbob")
		wantFailure(t, h, "alice", "cat "+kept+"/_tmp/data/train.csv", "Permission denied")
	})
	t.Run("nor anything of the user's own last job", func(t *testing.T) {
		const look = "find /tmp /var/tmp /dev/shm /run/lock /dev/mqueue -mindepth 1; ipcs | grep carol; stat -c %a /tmp"
		for _, leave := range []string{":", "touch /dev/shm/f", "touch /run/lock/f", "touch /dev/mqueue/f", "ipcmk -M 1", "ipcmk -S 1", "ipcmk -Q", "chmod 777 /tmp"} {
			wantOutput(t, h, "carol", "", look+"; "+leave+" >/dev/null", "700")
		}
		wantOutput(t, h, "carol", "", look, "700")
	})
	t.Run("why mentions only what is left", func(t *testing.T) {
		id, _ := runJob(t, h, "bob", "", "rm $(mktemp); mkdir /tmp/empty; echo x >/dev/shm/x")
		if why := h.MustRun(t, "bob", "muster why "+id); strings.Contains(why, "temporary") {
			t.Errorf("the job has left no file on the disk:\n%s", why)
		}
	})
	t.Run("the working directory and the streams are the user's", func(t *testing.T) {
		const work = "mkdir -p /tmp/work/run; echo data >/tmp/work/data; cd /tmp/work/run"
		wantOutput(t, h, "carol", work, "pwd; srun cat ../data; echo result >result", "/tmp/work/run\ndata")
		wantText(t, h.MustRun(t, "carol", "cd /tmp/work/run && srun cat result"), "result")
		wantOutput(t, h, "carol", "cd /tmp; echo loose >loose", "cat loose", "loose")
		wantText(t, h.MustRun(t, "carol", `echo input >/tmp/in; sbatch -W -i /tmp/in -o /var/tmp/out -e /var/tmp/err --wrap 'cat; cat /var/tmp/out >&2'
cat /var/tmp/out /var/tmp/err`), "input\ninput")
		_, out := runJob(t, h, "carol", "", "mkdir /tmp/own; cd /tmp/own; srun -o out.%t echo step; sed 's/^/read /' out.0")
		wantText(t, out, "read step", "/tmp/own/out.0 <==\nstep")
		h.MustRun(t, "carol", "[ ! -e /tmp/own ]")
	})
	t.Run("results in /tmp itself arrive on the node", func(t *testing.T) {
		for _, dir := range []string{"/tmp", "/var/tmp"} {
			h.MustRun(t, "bob", "echo bob >"+dir+"/taken")
			_, out := runJob(t, h, "carol", "cd "+dir, "echo r >result; mkdir d; echo m >d/model; echo carol >taken")
			wantText(t, out, dir+"/taken to its own "+dir, "file exists")
			wantText(t, h.MustRun(t, "carol", "cd "+dir+"; srun bash -c 'echo x >f'; cat result d/model f taken; stat -c %a result d"), "r\nm\nx\nbob\n600\n700")
		}
		h.MustRun(t, "root", "! ls -d /tmp/.muster-* && ! ls -d /var/tmp/.muster-*")
		runJob(t, h, "carol", "", "srun -o /tmp/step.out echo step")
		wantText(t, h.MustRun(t, "carol", "cat /tmp/step.out"), "step")
	})
	t.Run("only files that seem misplaced are mentioned", func(t *testing.T) {
		wantOutput(t, h, "carol", "mkdir /tmp/cache_carol", "cd /tmp; touch junk; mkdir cache_carol; touch cache_carol/f", "")
		_, out := runJob(t, h, "carol", "mkdir /tmp/hidden", "cd /tmp; mkdir hidden; touch hidden/f")
		wantText(t, out, "/tmp/hidden to its own /tmp")
		wantText(t, h.MustRun(t, "carol", "srun touch /tmp/named 2>&1"), "/tmp/named to its own /tmp")
	})
	t.Run("what a script or an argument names is there", func(t *testing.T) {
		wantOutput(t, h, "carol", "mkdir /tmp/carol-w; echo f >/tmp/c-f", "cat /tmp/c-f; mkdir -p /tmp/$USER-w/out; echo r >/tmp/$USER-w/out/model", "f")
		wantText(t, h.MustRun(t, "carol", "srun dd status=none if=/tmp/carol-w/out/model"), "r")
		wantText(t, h.MustRun(t, "carol", `echo 'print("imported")' >/tmp/beside.py; echo import beside >/tmp/main.py; srun python3 /tmp/main.py`), "imported")
	})
	t.Run("what is kept has no mount points", func(t *testing.T) {
		id, _ := runJob(t, h, "carol", "mkdir /var/tmp/bin1; PATH=$PATH:/var/tmp/bin1", "echo kept >/var/tmp/kept")
		wantText(t, h.MustRun(t, "carol", "srun cp -a "+keptDir(t, h, "carol", id)+" got && cat got/_var_tmp/*"), "kept")
	})
	t.Run("another user's path is not shown", func(t *testing.T) {
		h.MustRun(t, "bob", "mkdir -m 777 /tmp/planted; echo bob >/tmp/planted/train.py; ln -s ~alice /tmp/link")
		wantOutput(t, h, "alice", "export TMPDIR=/tmp/planted A=/tmp/link/.ssh", "find /tmp -mindepth 1 -printf '%p %u\n'", "/tmp/planted alice")
		out, _ := h.RunAs("alice", "srun -D /tmp/planted cat train.py")
		if wantText(t, out, "belongs to another user"); strings.Contains(out, "bob") {
			t.Errorf("alice's step has read bob's file:\n%s", out)
		}
	})
	t.Run("what the environment names is there", func(t *testing.T) {
		wantOutput(t, h, "carol", "export TMPDIR=$(mktemp -d); echo mine >$TMPDIR/f", "cat $TMPDIR/f", "mine")
		wantOutput(t, h, "carol", "export TMPDIR=/tmp/not/there", "dirname $(mktemp)", "/tmp/not/there")
		wantOutput(t, h, "carol", `eval $(ssh-agent) >/dev/null; trap 'kill $SSH_AGENT_PID' EXIT; ssh-add -q`, "srun ssh-add -l | wc -l", "1")
		h.MustRun(t, "root", `mkdir -p /tmp/.X11-unix; python3 -c 'import socket; socket.socket(socket.AF_UNIX).bind("/tmp/.X11-unix/X7")'`)
		wantOutput(t, h, "carol", "export DISPLAY=:7.0; mkdir -p /tmp/tmux-$(id -u)/s", "[ -S /tmp/.X11-unix/X7 ] && ls /tmp/tmux-$UID", "s")
	})
	t.Run("Kerberos tickets can be renewed, and are not kept", func(t *testing.T) {
		id, out := runJob(t, h, "bob", "echo ticket >/tmp/krb5cc_$(id -u)", "cat /tmp/krb5cc_$UID; echo new >/tmp/n; mv /tmp/n /tmp/krb5cc_$UID")
		if kept := keptDir(t, h, "bob", id); out != "ticket" || kept != "" {
			t.Errorf("the job printed %q and left %q, want the ticket and nothing", out, kept)
		}
	})
	t.Run("a GPU job shares memory with the MPS daemon", func(t *testing.T) {
		const script = "#SBATCH --gpus=1\nls /tmp/nvidia-mps/control /dev/shm/cuda.shm 2>/dev/null | wc -l"
		h.MustRun(t, "bob", "mkdir /tmp/nvidia-mps; touch /tmp/nvidia-mps/control /dev/shm/cuda.shm")
		wantOutput(t, h, "alice", "", script, "0")
		h.MustRun(t, "root", "chown -R root /tmp/nvidia-mps; chmod 777 /tmp/nvidia-mps")
		wantOutput(t, h, "alice", "", script, "2")
		wantOutput(t, h, "alice", "", strings.TrimPrefix(script, "#SBATCH --gpus=1"), "0")
		h.MustRun(t, "root", "rm -r /tmp/nvidia-mps /dev/shm/cuda.shm")
	})
	t.Run("steps, sbcast and logins share the job's directories", func(t *testing.T) {
		wantOutput(t, h, "alice", "echo sent >sent", "sbcast sent /tmp/sent; srun cat /tmp/sent", "sent")
		id := strings.TrimSpace(h.MustRun(t, "alice", "sbatch --parsable --wrap 'ipcmk -Q; echo running >/tmp/state; sleep 600'"))
		h.Await(t, "alice", "srun --overlap --jobid "+id+" grep running /tmp/state")
		wantText(t, h.MustRun(t, "root", "PAM_TYPE=account PAM_USER=alice sh -c 'muster adopt && cat /tmp/state && ipcs -q'"), "running", "alice")

		if err := h.Reboot(); err != nil {
			t.Fatal(err)
		}
		h.Await(t, "alice", "grep running /var/lib/muster/*/scratch/gpu1/"+id+".0.left/_tmp/state")
		h.Await(t, "alice", "scancel "+id)
	})
	t.Run("a site can turn it off", func(t *testing.T) {
		h.Await(t, "root", `muster conf show >new.toml && printf '[scratch]\nprivate = []\n' >>new.toml && muster conf apply new.toml`)
		h.MustRun(t, "bob", "srun touch /tmp/shared && [ -e /tmp/shared ]")
	})
}

func TestTemporarySpace_LeavesRoomForTheDaemons(t *testing.T) {
	t.Parallel()
	for _, kind := range smalldisk.Kinds() {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			h := startOnSmallDisk(t, kind)
			exists := func(dir string) bool {
				_, err := h.RunAs("root", "[ -d '"+dir+"' ]")
				return err == nil
			}
			leave := func(user, script string) string {
				id, _ := runJob(t, h, user, "", script)
				return keptDir(t, h, user, id)
			}
			unsaved := leave("carol", "#SBATCH --stage-out=r:/nonexistent/r\nhead -c 20M /dev/zero >$MUSTER_SCRATCH/r")
			// Each leaves 40% of what is free above the reserve and its margin.
			size := strings.TrimSpace(h.MustRun(t, "root", "echo $(( ($(df -m --output=avail /tmp | tail -1) - 255) * 2 / 5 ))M"))
			var left []string
			for _, user := range []string{"alice", "bob", "alice"} {
				left = append(left, leave(user, "head -c "+size+" /dev/zero >/tmp/data"))
			}
			if exists(left[0]) || !exists(left[1]) || !exists(left[2]) {
				t.Errorf("of %q, only the oldest should be gone", left)
			}

			id, _ := runJob(t, h, "bob", "", "while :; do head -c 10M /dev/zero >>/var/tmp/runaway; sleep 0.05; done")
			wantText(t, h.MustRun(t, "bob", "muster why "+id), "the cluster's daemons need it", "no room to keep them")
			h.Await(t, "carol", "sinfo -h -o %t | grep -x idle && sbatch --wait --wrap true")
			if !exists(unsaved) {
				t.Fatalf("the runaway job has displaced the unsaved results in %q", unsaved)
			}

			h.MustRun(t, "root", "fallocate -l $(( $(df -m --output=avail /tmp | tail -1) - $(df -m --output=size /tmp | tail -1) * 3 / 8 + 10 ))M /tmp/other")
			h.Await(t, "root", "[ ! -e "+unsaved+" ] && muster doctor 2>&1 | grep 'removed the unsaved results'")
		})
	}
}
