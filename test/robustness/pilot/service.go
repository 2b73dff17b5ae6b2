package pilot

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"muster/test/robustness/pilot/check"
)

const serviceName = "chat"

// replicaScript makes program.sh a replica, which answers each request that has the secret. Perl is part of every
// Debian system.
const replicaScript = `task=$SLURM_JOB_ID
work() { kill -0 $! || exit 1; }
perl -MIO::Socket::INET -e '
$SIG{PIPE} = $SIG{CHLD} = "IGNORE";
$server = IO::Socket::INET->new(LocalAddr => "127.0.0.1:$ENV{MUSTER_PORT}", Listen => 16) or die "listen: $!";
while (1) {
	$client = $server->accept or next;
	if (fork) { close $client; next }
	$status = "401 Unauthorized";
	while (($line = <$client>) =~ /\S/) { $status = "200 OK" if index($line, $ENV{MUSTER_SECRET}) > 0 }
	print $client "HTTP/1.1 $status\r\nConnection: close\r\nContent-Length: 5\r\n\r\nhello";
	exit;
}' &`

// startService creates a service whose replicas are replaced at their time limit throughout the run, and waits until it answers.
// Their shards come from GPUs that training jobs want whole.
func (d *driver) startService() error {
	plan := check.Job{
		Name: serviceName, Entries: []string{serviceName}, User: d.serviceOwner(), Account: serviceName, Team: "other", Replicas: 2, Standing: check.Borrowing,
		Components: []check.Component{component(1, check.Resources{Shards: 1})}, TimeLimit: 2 * time.Minute, ScriptOnly: true,
		Submitted: time.Now(), State: "CANCELLED",
	}
	d.run.Jobs = append(d.run.Jobs, plan)
	script := fmt.Sprintf("#!/bin/sh\nexec bash %s/programs/%s $SLURM_RESTART_COUNT\n", d.layout.Dir, serviceName)
	if err := errors.Join(d.addAccount(&plan), d.writeProgram(&plan, replicaScript), d.write("replica", script)); err != nil {
		return err
	}
	out, err := d.as(d.serviceOwner(), `muster service create %[1]s --replicas=%[2]d --ready=/ --account=%[1]s --gres=shard:1 --time=%[3]v --output=/dev/null $dir/replica >&2
muster service show %[1]s --json | grep -o -m1 '"url": *"[^"]*' | cut -d '"' -f 4
scontrol token lifespan=86400 | cut -d = -f 2`, serviceName, plan.Replicas, plan.TimeLimit.Minutes())
	if err != nil {
		return err
	}
	d.serviceURL, d.serviceToken, _ = strings.Cut(out, "\n")
	if !d.await(patience, func() bool { return d.callService().Status == 200 }) {
		return errors.New("the service does not answer: " + d.callService().Text)
	}
	return nil
}

func (d *driver) serviceOwner() string { return d.layout.Users[2] }

func (d *driver) callService() check.Request {
	d.gateway.Lock()
	defer d.gateway.Unlock()
	r := check.Request{At: time.Now()}
	out, err := d.as(d.serviceOwner(), `curl -sSk -m 30 -w '|%%{http_code}' -H @<(echo 'Authorization: Bearer %s') -d '{}' %s/`, d.serviceToken, d.serviceURL)
	r.Took = time.Since(r.At)
	if err != nil {
		r.Text = strings.ReplaceAll(err.Error(), d.serviceToken, "TOKEN")
		return r
	}
	at := strings.LastIndex(out, "|")
	r.Text = out[:at]
	r.Status, _ = strconv.Atoi(out[at+1:]) // 0 stands for no response
	return r
}

// callServiceUntil calls the service every second until stop is closed.
func (d *driver) callServiceUntil(stop <-chan struct{}) []check.Request {
	var requests []check.Request
	for {
		requests = append(requests, d.callService())
		select {
		case <-stop:
			return requests
		case <-time.After(check.RequestInterval):
		}
	}
}

// stopService records whether the service answers once the cluster is quiet, and deletes it.
func (d *driver) stopService() error {
	d.await(patience, func() bool {
		d.run.LastRequest = d.callService()
		return d.run.LastRequest.Status == 200
	})
	_, err := d.as(d.serviceOwner(), "muster service delete %s", serviceName)
	return err
}
