package lab

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"muster/api"
	"muster/internal/version"
	"muster/test/framework/hosts"
)

// rawCall returns a command that sends an empty request to the host's agent, and prints the start of the response.
func rawCall(t *testing.T, method string) string {
	t.Helper()
	frame, err := api.AppendMessage(nil, api.FrameCall, &api.Call{Method: method, Version: version.Newest})
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf(`python3 -c 'import socket; s = socket.socket(socket.AF_UNIX); s.connect("%s"); s.send(bytes.fromhex("%x")); print(s.recv(999))'`,
		api.DefaultSocket, frame)
}

func TestUsers_CannotCallTheRPCsOfDaemons(t *testing.T) {
	t.Parallel()
	first, second := startLab(t)
	for _, m := range api.Methods() {
		if !m.ControllersOnly && !m.GatewaysOnly {
			continue
		}
		for _, h := range []*hosts.Host{first, second} {
			if out := h.MustRun(t, "bob", rawCall(t, m.Name)); !strings.Contains(out, "permission denied") {
				t.Errorf("%s on %s: got %s, want a refusal", m.Name, h.Name, out)
			}
		}
	}
}

// submitOverHTTP submits a script for gpu1 with a token, and returns the response.
func submitOverHTTP(t *testing.T, h *hosts.Host, tokenFile, user, script string) string {
	t.Helper()
	body, err := json.Marshal(map[string]any{"job": map[string]any{
		"script": "#!/bin/bash\n" + script, "required_nodes": []string{"gpu1"}, "environment": []string{"PATH=/usr/bin"},
		"current_working_directory": "/home/" + user, "standard_output": "out",
	}})
	if err != nil {
		t.Fatal(err)
	}
	return h.MustRun(t, "root", fmt.Sprintf(`curl -sSk -H @<(sed 's/^\(SLURM_JWT=\)\?/X-SLURM-USER-TOKEN: /' %s) -H 'X-SLURM-USER-NAME: %s' `+
		"--json @- https://gpu1:6820/slurm/v0.0.44/job/submit <<'END'\n%s\nEND", tokenFile, user, body))
}

func TestJob_GainsNothingThatItsCredentialLacked(t *testing.T) {
	t.Parallel()
	first, second := startLab(t)
	first.MustRun(t, "root", `set -e
		sacctmgr -i add account lab
		sacctmgr -i add user bob account=lab
		sacctmgr -i add coordinator names=bob account=lab
		sacctmgr -i add user carol account=lab adminlevel=admin
		muster token create --role portal --name web >portal
		muster token create --role portal --name admin --privileged --user carol >privileged
		sudo -u carol scontrol token >token`)
	for _, file := range []string{"portal", "privileged", "token"} {
		wantText(t, submitOverHTTP(t, first, file, "carol", "true"), "has an AdminLevel")
	}

	const attempts = `unset MUSTER_SOCKET
		scontrol token && echo GAINED a token
		muster web && echo GAINED a session
		sacctmgr -i add account mine parent=lab && echo GAINED a role
		sbatch --hold --wrap true
		echo finished`
	wantText(t, submitOverHTTP(t, first, "portal", "bob", attempts), `"job_id"`)
	first.Await(t, "bob", "grep finished out")
	for _, out := range []string{first.MustRun(t, "bob", "cat out"), second.MustRun(t, "bob", "srun -w gpu1 sh -c '"+attempts+"'")} {
		if strings.Contains(out, "GAINED") || !strings.Contains(out, "Submitted batch job") {
			t.Errorf("a job on the first server should submit jobs and gain nothing:\n%s", out)
		}
	}

	wantText(t, second.MustRun(t, "bob", "ssh gpu1 '"+attempts+"'"), "GAINED a token", "GAINED a session", "GAINED a role")
	first.MustRun(t, "carol", "sbatch --wait -N2 --wrap 'srun true' && export $(scontrol token) && scontrol update nodename=gpu2 comment=fine")
	first.MustRun(t, "alice", "srun -w gpu1 sudo muster token list")
}

func TestRefusals_AreLoggedWithARateLimit(t *testing.T) {
	t.Parallel()
	first, second := startLab(t)
	id := first.MustRun(t, "alice", "sbatch --parsable --hold --wrap true")
	const floodSize = 100
	wantFailure(t, first, "bob", fmt.Sprintf("for i in {1..%d}; do scontrol setdebug debug; done", floodSize))
	second.RunAs("carol", "scancel "+id+"; scontrol token; curl --cacert /etc/muster/ca.pem -H 'Authorization: Bearer wrong' https://gpu1:6820/api/v1/jobs")

	const refusals = "journalctl -u muster-ctld -o cat | grep 'request refused' | sed 's/ uid=[0-9]*//'"
	first.Await(t, "root", refusals+" | grep 'host="+second.Address+" method=HTTP'")
	log := first.MustRun(t, "root", refusals)
	wantText(t, log, "user=bob host=gpu1 method=log.level", "user=carol host=gpu2 method=job.cancel", "user=carol host=gpu2 method=user.token")
	if n := strings.Count(log, "user=bob"); n > floodSize/2 || strings.Contains(log, "user=alice") || strings.Contains(log, "user=root") {
		t.Errorf("got %d lines for %d refusals of bob, and want none for others who did nothing wrong:\n%s", n, floodSize, log)
	}
}
