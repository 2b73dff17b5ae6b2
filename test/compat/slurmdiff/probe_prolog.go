package slurmdiff

// prologFunctions are the shell functions of the prolog suite; see testdata/prolog.sh.
//
// environments prints the saved environments of a job. It replaces the values that vary between
// runs, and omits the shell's own variables and the cluster's connection settings.
const prologFunctions = `
environments() {
	local job=$1 label=$2 context file
	await_end $job
	for context in prolog_slurmctld prolog_slurmd epilog_slurmd epilog_slurmctld; do
		file=$(ls $context.$job.*.env | tail -1)
		[[ $context == prolog_slurmd ]] && file=$(ls $context.$job.*.env | head -1)
		grep -vE '^(PATH|PWD|OLDPWD|SHLVL|_|SLURM_CONF|MUSTER_[A-Z_]*)=' $file |
			sed -E "s/^(SLURM_JOB_(SLUID|START_TIME|END_TIME))=.+/\1=set/; s/ID=$job$/ID=JOB/; s/ID=$leader$/ID=LEADER/; s/^/$label$context./"
		(. <(grep -E '^SLURM_JOB_(START|END)_TIME=' $file); echo "$label$context.ends early=$((SLURM_JOB_END_TIME - SLURM_JOB_START_TIME < 300))")
	done
}
`

// prologSuite compares the whole environment and the order of Prolog, Epilog, PrologSlurmctld and
// EpilogSlurmctld, and what happens to a job while the last two run or when they fail. Slurm ran
// with the programs of testdata/prolog.toml and PrologFlags=Alloc, and with accounting.
func prologSuite() probeSuite {
	s := probeSuite{name: "prolog", workers: 4, sample: 3}
	const show = "; environments $job"
	for _, p := range [][2]string{
		{"steps and GPUs", `job=$(submit -w n[1-2] --ntasks-per-node=2 -n4 --gres=gpu:4 --comment=note --extra=more -i /dev/zero -o out.%j -e err \
			--wrap 'srun -N1 -n1 sh -c "exit 3"; exit 2')` + show},
		{"defaults", `job=$(submit -w n3 --wrap true)` + show},
		{"exclusive array task", `job=$(submit -w n4 -a 3 --exclusive --wrap true)` + show},
		{"heterogeneous", `leader=$(submit -w n3 -n1 : -w n4 -n2 --wrap 'srun --het-group=1 true'); await_end $((leader + 1))
			await test -e epilog_slurmctld.$leader.controller.env; environments $((leader + 1)) second.`},
		{"srun", `job=$(srun -Q -w n3 -n2 sh -c '[ $SLURM_PROCID = 1 ] || echo $SLURM_JOB_ID')` + show},
		{"killed script", `job=$(submit -w n3 --exclusive=user --wrap 'kill -KILL $$')` + show},
		{"updated and canceled", `job=$(submit -w n3 --oversubscribe --wrap 'touch started; exec sleep 300'); await test -e started
			scontrol update JobId=$job Comment=later; scancel $job` + show},
		{"order", `job=$(submit --wrap true); await_end $job; echo "order=$(grep -v epilog order.$job | xargs)"`},
		{"PrologSlurmctld runs", `touch block.prolog_slurmctld; job=$(submit --wrap 'touch started')
			await test -e prolog_slurmctld.$job.controller.env; job_fields $job JobState; echo "files=$(ls started prolog_slurmd.* 2>/dev/null)"
			rm block.*; await_end $job; echo "end=$(squeue -h -t all -j $job -o %T) $(ls started)"`},
		{"PrologSlurmctld fails", `touch fail.prolog_slurmctld; job=$(submit --wrap 'touch started')
			await test -e epilog_slurmctld.$job.controller.env; await_state $job PENDING; job_fields $job Restarts
			echo "held=$(squeue -h -j $job -o %Q | grep -cx 0)"; echo "files=$(ls started 2>/dev/null)"`},
		{"PrologSlurmctld fails without requeue", `touch fail.prolog_slurmctld; job=$(submit --no-requeue --wrap 'touch started')
			await_end $job; job_fields $job JobState Restarts; echo "files=$(ls started 2>/dev/null)"`},
		{"PrologSlurmctld fails for srun", `touch fail.prolog_slurmctld; srun touch started 2>/dev/null; echo "code=$?"; echo "files=$(ls started 2>/dev/null)"`},
		{"canceled in PrologSlurmctld", `touch block.prolog_slurmctld; job=$(submit --wrap 'touch started')
			await test -e prolog_slurmctld.$job.controller.env; scancel $job; await_end $job; rm block.*; job_fields $job JobState
			echo "files=$(ls started 2>/dev/null)"`},
		{"EpilogSlurmctld runs and fails", `touch block.epilog_slurmctld fail.epilog_slurmctld; job=$(submit -w n3 --wrap true)
			await test -e epilog_slurmctld.$job.controller.env; await test -e epilog_slurmd.$job.n3.env; job_fields $job JobState
			rm block.*; await_end $job; echo "end=$(squeue -h -t all -j $job -o %T)"`},
	} {
		s.probes = append(s.probes, newProbe(s.name, p[0], prologFunctions+p[1]))
	}
	return s
}
