# Functions for the probes of stepSuite. They keep their files in $work.

# report LABEL PARENT CHILD... compares files with the output of env. It prints each variable whose
# value in a child differs from the parent's, with one value per child unless all are equal.
report() {
	local label=${1//=/:}
	shift
	awk -v label="$label" '
	FNR == 1 { file++ }
	{
		name = $0
		sub(/=.*/, "", name)
		text = substr($0, length(name) + 2)
		# The recorded cluster had no accounting.
		if (name ~ /^(_|SHLVL|PWD|OLDPWD|SLURM_CONF|MUSTER_.*|SLURM_JOB_(ACCOUNT|QOS))$/) next
		if (name ~ /(JOB_?ID|STEP_?ID|SLUID|_TIME|_PORT|_PID|_HOST|_FD|IPADDR|HOSTNAME)$|RLIMIT/ && text != "-5") text = "(set)"
		names[name]
		value[file, name] = text
	}
	END {
		for (name in names) {
			parent = (1, name) in value ? value[1, name] : "(unset)"
			all = ""
			same = 1
			for (i = 2; i <= file; i++) {
				text = (i, name) in value ? value[i, name] : "(unset)"
				if (i == 2) first = text
				same = same && text == first
				all = all (i > 2 ? " | " : "") text
			}
			if (!same || first != parent) print label " " name "=" (same ? first : all)
		}
	}' "$@"
}

# begin reports the environment of the job, and leaves its directory.
begin() {
	env >"$work/job"
	report job "$work/base" "$work/job"
	cd /
}

# step OPTION... runs a step and reports its exit code and the environment of each task.
step() {
	local dir label="[$*]"
	dir=$(mktemp -d -p "$work")
	srun "$@" /bin/sh -c 'env >$0/$SLURM_PROCID' "$dir" </dev/null 2>/dev/null
	echo "${label//=/:} code=$?"
	if [[ -e $dir/0 ]]; then
		report "$label" "$work/job" "$dir"/*
	fi
}
