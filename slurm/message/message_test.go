package message

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/slurm"
	"muster/slurm/opt"
	"muster/slurm/sbatch"
)

var (
	testCaller = &api.Caller{UID: 1000, GID: 1000, User: "user", Group: "group"}
	testNow    = time.Unix(1_800_000_000, 0)
)

func parse(t *testing.T, body string) *Object {
	t.Helper()
	o, err := Parse([]byte(body))
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// submit converts a valid job with further fields.
func submit(t *testing.T, fields string) (*api.SubmitRequest, []Warning, error) {
	t.Helper()
	body := parse(t, `{"job": {"script": "#!/bin/sh\n", "environment": ["A=1"], "current_working_directory": "/work", `+fields+`}}`)
	request, err := Submit(body, testCaller, testNow)
	return request, body.Warnings(), err
}

func TestSubmitEqualsSbatch(t *testing.T) {
	for fields, options := range map[string]string{
		`"time_limit": 30, "time_minimum": "10"`:                                  "-t30 --time-min=10",
		`"time_limit": {"set": false, "infinite": true, "number": 0}`:             "-tUNLIMITED",
		`"time_limit": {"set": false, "number": 0}, "tasks": 0, "qos": ""`:        "",
		`"tasks": 4294967294, "cpus_per_task": 65534, "x11": [], "user_id": 1000`: "",
		`"memory_per_node": {"number": 2048}, "cpus_per_task": 2.0`:               "--mem=2048 -c2",
		`"minimum_nodes": 2, "maximum_nodes": 4`:                                  "-N2-4",
		`"nodes": 2, "spare_nodes": 1, "spare_wait": 0, "max_restarts": 0`:        "-N2 --spare-nodes=1 --spare-wait=0 --max-restarts=0",
		`"hang_timeout": 90, "startup_timeout": "5m", "progress": "notify"`:       "--hang-timeout=90s --startup-timeout=5 --progress=notify",
		`"hang_timeout": 0, "elastic": false, "on_node_fail": ""`:                 "",
		`"restart_on_failure": true, "stage_in": "a,b", "expose": "yes"`:          "--restart-on-failure --stage-in=a,b --expose",
		`"expose": true`:                        "--expose",
		`"expose": false`:                       "",
		`"nodes": [2, 4]`:                       "-N2-4",
		`"nodes": 3, "minimum_cpus": 2`:         "-N3",
		`"minimum_cpus": 7, "cpus_per_task": 2`: "-n4 -c2",
		`"minimum_cpus": 8, "tasks": 2`:         "-n2 -c4",
		`"tres_per_job": "gres/gpu:a100=2", "cpus_per_tres": "gres/gpu:4"`:         "--gpus=a100:2 --cpus-per-gpu=4",
		`"tres_per_node": "gres:gpu:2", "memory_per_tres": "gres/gpu=100"`:         "--gres=gres/gpu:2 --mem-per-gpu=100",
		`"required_nodes": ["n1", "n2"], "excluded_nodes": "n[3-4]"`:               "-wn[1-2] -xn3,n4",
		`"mail_type": ["END", "TIME=90%"], "open_mode": "append"`:                  "--mail-type=END,TIME_LIMIT_90 --open-mode=append",
		`"shared": ["none"], "requeue": false, "kill_on_node_fail": false`:         "--exclusive --no-requeue --no-kill",
		`"flags": ["SPREAD_JOB", "kill_invalid_dependency"], "priority": 0`:        "--spread-job --kill-on-invalid-dep=yes --hold",
		`"begin_time": 1800000060, "deadline": 1800003600`:                         "--begin=now+60 --deadline=now+1hour",
		`"required_switches": 1, "wait_for_switch": 120`:                           "--switches=1@2",
		`"kill_warning_signal": "USR1", "kill_warning_flags": ["BATCH_JOB"]`:       "--signal=B:USR1",
		`"name": "--hold", "array": "1-3", "dependency": "afterok:7", "nice": 100`: "--job-name=--hold -a1-3 -dafterok:7 --nice",
	} {
		got, warnings, err := submit(t, fields)
		if err != nil || len(warnings) > 0 {
			t.Errorf("%s: error %v, warnings %v", fields, err, warnings)
			continue
		}
		remote := sbatch.Remote{Script: got.Script, Options: [][]string{strings.Fields(options)}, Environment: []string{"A=1"}, Dir: "/work", Now: testNow}
		want, _, err := remote.Request()
		if err == nil {
			want.Jobs[0].Request.Invocation = got.Jobs[0].Request.Invocation // the options are spelled differently
		}
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: error %v\n got %+v\nwant %+v", fields, err, got, want)
		}
	}
}

func TestSubmitWarnings(t *testing.T) {
	for fields, want := range map[string]string{
		`"bogus": 1`:              `unknown field "job/bogus"`,
		`"rlimits": {"bogus": 1}`: `unknown field "job/rlimits/bogus"`,
		`"script": "#!/bin/sh\n#SBATCH --bogus\n"`: "Ignoring #SBATCH lines",
		`"x11": ["BATCH_NODE"]`:                    "only to interactive jobs",
		`"network": "x"`:                           "--network has no effect",
		`"admin_comment": "x"`:                     "with an update",
		`"flags": ["MAGNETIC"]`:                    `flag "MAGNETIC"`,
		`"environment": ["SLURM_JOB_ID=1"]`:        "SLURM_JOB_ID",
	} {
		_, warnings, err := submit(t, fields)
		if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0].Text, want) {
			t.Errorf("%s: error %v, warnings %v, want %q", fields, err, warnings, want)
		}
	}
}

func TestSubmitErrors(t *testing.T) {
	for fields, want := range map[string]Kind{
		`"tasks": "many"`: WrongType,
		`"tasks": 1.5`:    WrongType,
		`"tasks": -1`:     WrongType,
		`"time_limit": {"set": "yes", "number": 1}`: WrongType,
		`"name": {}`:                                WrongType,
		`"hold": "perhaps"`:                         WrongType,
		`"environment": "A=1"`:                      WrongType,
		`"environment": ["A=1\u0000B=2"]`:           WrongType,
		`"rlimits": 1`:                              WrongType,
		`"shared": ["bogus"]`:                       WrongType,
		`"required_nodes": "/etc/passwd"`:           Invalid,
		`"burst_buffer": "x"`:                       Invalid,
		`"memory_per_cpu": 1, "memory_per_node": 1`: Invalid,
		`"current_working_directory": "relative"`:   Invalid,
		`"immediate": true`:                         Unsupported,
		`"group_id": "0"`:                           Denied,
		`"current_working_directory": ""`:           MissingDirectory,
	} {
		_, _, err := submit(t, fields)
		if e, ok := errors.AsType[*Error](err); !ok || e.Kind != want {
			t.Errorf("%s: error %#v, want kind %d", fields, err, want)
		}
	}
}

func TestParseErrors(t *testing.T) {
	for _, body := range []string{"", "{", "[]", "null", "{} {}", strings.Repeat(`{"a":`, 51) + "1" + strings.Repeat("}", 51)} {
		if _, err := Parse([]byte(body)); err == nil {
			t.Errorf("Parse(%.20q) succeeded", body)
		}
	}
}

func TestTablesNameExistingFields(t *testing.T) {
	check := func(entity slurm.Entity, name string) {
		if got, _, _ := slurm.FindUpdateField(entity, name); got != name {
			t.Errorf("scontrol has no field %s", name)
		}
	}
	for _, f := range jobFields {
		if f.option != "" && !opt.IsJobOption(f.option) {
			t.Errorf("sbatch has no option --%s", f.option)
		}
		check(slurm.UpdateJob, f.update)
	}
	for entity, fields := range map[slurm.Entity][]field{
		slurm.UpdateJob: updateOnlyFields, slurm.UpdateNode: nodeFields, slurm.UpdatePartition: partitionFields, slurm.UpdateReservation: reservationFields,
	} {
		for _, f := range fields {
			check(entity, f.name)
		}
	}
}

func TestUpdateJob(t *testing.T) {
	for body, want := range map[string]string{
		`{"comment": "", "begin_time": 5}`:    "&{[{StartTime  5} {Comment  }] }",
		`{"job": {"priority": 0}}`:            "&{[] hold}",
		`{"priority": {"infinite": true}}`:    "&{[] release}",
		`{"array": "1-2", "comment": "text"}`: "array: this field is not supported: it cannot be changed after the submission",
		`{"bogus": 1}`:                        "no changes specified",
	} {
		update, err := UpdateJob(parse(t, body), testCaller)
		got := fmt.Sprint(update)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", body, got, want)
		}
	}
}

func TestKillJob(t *testing.T) {
	for body, want := range map[string]api.CancelRequest{
		`{}`:                    {},
		`{"signal": "SIGKILL"}`: {},
		`{"signal": "TERM"}`:    {Signal: 15, Full: true},
		`{"signal": 15, "flags": "FULL_STEPS_ONLY"}`:    {Signal: 15},
		`{"signal": 9, "flags": "BATCH_JOB,CRON_JOBS"}`: {Signal: 9, Batch: true, Cron: true},
	} {
		want.Jobs = []string{"7"}
		if kill, err := KillJob(parse(t, body), "7"); err != nil || !reflect.DeepEqual(kill.Request, want) {
			t.Errorf("%s: got %+v, %v; want %+v", body, kill, err, want)
		}
	}
}
