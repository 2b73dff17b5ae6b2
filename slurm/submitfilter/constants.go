package submitfilter

import (
	_ "embed"
	"iter"
	"strconv"
	"strings"

	"muster/slurm"
)

// Special values of slurm.h, as the floats that scripts see.
const (
	noVal16    float64 = 0xfffe
	noVal      float64 = 0xfffffffe
	noVal64    float64 = 0xfffffffffffffffe
	infinite   float64 = 0xffffffff
	memPerCPU  float64 = 1 << 63
	niceOffset float64 = 1 << 31
)

// Bits of job_desc.bitflags.
const (
	killInvalidDep          = 1 << 0
	noKillInvalidDep        = 1 << 1
	enforceBind             = 1 << 4
	spreadJob               = 1 << 8
	useMinNodes             = 1 << 9
	tasksSet                = 1 << 14
	cpusSet                 = 1 << 15
	disableBind             = 1 << 19
	cronJob                 = 1 << 22
	defaultAccount          = 1 << 25
	defaultPartition        = 1 << 26
	defaultQOS              = 1 << 27
	defaultWCKey            = 1 << 28
	oneTaskPerSharing       = 1 << 38
	multipleTasksPerSharing = 1 << 39
	allowTaskSharing        = 1 << 40
	stepManager             = 1 << 41 // changes nothing that a job can see
	spreadSegments          = 1 << 43
	consolidateSegments     = 1 << 44
	expeditedRequeue        = 1 << 45
)

// codeScriptFailed is ESLURM_LUA_FUNC_FAILED_RUNTIME_ERROR.
const codeScriptFailed = 7405

// sharedForce marks a partition's max_share if its jobs always share.
const sharedForce = 0x8000

// codes has a line for each error of slurm_errno.h, with its number and name. The errors of slurmctld that
// are not an api.Code also have their message.
//
//go:embed codes.txt
var codes string

// codeLines yields the number of each error, and its name and message.
func codeLines() iter.Seq2[int, [2]string] {
	return func(yield func(int, [2]string) bool) {
		for line := range strings.Lines(codes) {
			digits, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
			name, text, _ := strings.Cut(rest, " ")
			if n, err := strconv.Atoi(digits); err == nil && !yield(n, [2]string{name, text}) {
				return
			}
		}
	}
}

func codeText(code int) string {
	for n, entry := range codeLines() {
		if n == code && entry[1] != "" {
			return entry[1]
		}
	}
	return slurm.ErrorText(code)
}

// constants returns the values in the script's table slurm.
func constants(cluster string) table {
	t := table{"CLUSTER_NAME": cluster}
	for name, n := range map[string]float64{
		"SUCCESS": 0, "ERROR": -1, "FAILURE": -1, "SLURM_SUCCESS": 0, "SLURM_ERROR": -1,
		"NO_VAL8": 0xfe, "NO_VAL16": noVal16, "NO_VAL": noVal, "NO_VAL64": noVal64, "INFINITE": infinite, "INFINITE64": noVal64,
		"MEM_PER_CPU": memPerCPU, "NICE_OFFSET": niceOffset, "SHARED_FORCE": sharedForce, "ALLOC_SID_ADMIN_HOLD": 1, "ALLOC_SID_USER_HOLD": 2,
		"JOB_SHARED_NONE": 0, "JOB_SHARED_OK": 1, "JOB_SHARED_USER": 2, "JOB_SHARED_MCS": 3,
		"MAIL_JOB_BEGIN": 1, "MAIL_JOB_END": 2, "MAIL_JOB_FAIL": 4, "MAIL_JOB_REQUEUE": 8, "MAIL_JOB_TIME100": 16,
		"MAIL_JOB_TIME90": 32, "MAIL_JOB_TIME890": 32, // the second is Slurm's spelling
		"MAIL_JOB_TIME80": 64, "MAIL_JOB_TIME50": 128, "MAIL_JOB_STAGE_OUT": 256, "MAIL_INVALID_DEPEND": 1024,
		"KILL_INV_DEP": killInvalidDep, "NO_KILL_INV_DEP": noKillInvalidDep, "SPREAD_JOB": spreadJob, "USE_MIN_NODES": useMinNodes,
		"GRES_ENFORCE_BIND": enforceBind, "GRES_DISABLE_BIND": disableBind, "GRES_ALLOW_TASK_SHARING": allowTaskSharing,
		"GRES_ONE_TASK_PER_SHARING": oneTaskPerSharing, "GRES_MULT_TASKS_PER_SHARING": multipleTasksPerSharing, "STEPMGR_ENABLED": stepManager,
		"SPREAD_SEGMENTS": spreadSegments, "CONSOLIDATE_SEGMENTS": consolidateSegments, "EXPEDITED_REQUEUE": expeditedRequeue,
	} {
		t[name] = n
	}
	for n, entry := range codeLines() {
		t[entry[0]] = float64(n)
	}
	return t
}
