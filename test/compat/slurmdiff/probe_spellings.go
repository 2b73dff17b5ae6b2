package slurmdiff

import "fmt"

// spellingSuite returns probes of spellings that Slurm's source accepts but its man pages omit, and
// of the output of --verbose. Warnings are not compared: Muster adds some.
//
// Verifies: sbatch option hint verbose gpu-freq tres-bind ntasks-per-tres
// Verifies: salloc option verbose
// Verifies: srun option cpu_bind cpu-bind verbose
// Verifies: sbatch variable SBATCH_DEBUG
// Verifies: salloc variable SALLOC_DEBUG
// Verifies: scontrol jobfield TresBind TresFreq MailUser
func spellingSuite() probeSuite {
	s := probeSuite{name: "spellings", workers: 4}
	add := func(name, script string) { s.probes = append(s.probes, newProbe(s.name, name, script)) }

	for _, c := range []struct{ options, fields string }{
		{"--mail-type=END --mail-user='$USER@example.org'", "MailUser MailType"},
		{"--mail-type=STAGE_OUT --mail-user='<email>'", "MailUser MailType"},
		{"-m hostfile -w n1,n1,n2", "NumTasks"},
		{"--gpus=1 --gpu-freq=high,memory=low", "TresFreq"},
		{"--gpus=1 --tres-bind=gres/gpu:map:", "TresBind"},
		{"--gpus=1 --gpu-bind=closest,verbose", "TresBind"},
		{"--gpus=2 --ntasks-per-tres=2", "NumTasks"},
		{"--time=1- --nice=5x", "TimeLimit Nice"},
		{"--mem-update=10@5 --context=x --open-mode=a+", "JobState"},
	} {
		add("sbatch "+c.options, fmt.Sprintf(`job=$(submit -H %s --wrap true 2>/dev/null); job_fields "$job" %s`, c.options, c.fields))
	}
	add("#PBS nodes", `printf '#!/bin/sh\n#PBS -l nodes=2+ppn=2,mem=100mb\n' >job.sh
		job_fields "$(submit -H job.sh)" NumTasks MinMemoryNode`)
	add("update", `job=$(submit -H --gpus=1 --mail-type=END --wrap true)
		scontrol update job=$job TresBind=gres/gpu:closest TresFreq=gpu:low 'MailUser=%u@example.org'
		job_fields $job TresBind TresFreq MailUser`)
	add("deadline", `sbatch --deadline=now+1hour --time-min=120 --wrap true; echo code=$?`)

	const hostfile = `printf 'n2*2\nn1\n' >hosts; export SLURM_HOSTFILE=hosts; `
	add("hostfile of sbatch", hostfile+`await_end "$(submit --mem=100 -o out -m arbitrary --wrap 'srun -l printenv SLURMD_NODENAME')"; sort out`)
	add("hostfile of salloc", hostfile+`salloc -Q --mem=100 srun -l printenv SLURMD_NODENAME | sort`)
	add("hostfile and -w", hostfile+`job_fields "$(submit -H -w n3 --wrap true)" ReqNodeList`)
	add("hint list", `await_end "$(submit --mem=100 -o out --hint=nomultithread,compute_bound --wrap 'printenv SLURM_HINT')"; cat out`)

	for _, options := range []string{
		"--cpu_bind=none", "--cpu-bind=q,mask_cpu=0x1,0x2", "--cpu-bind=mapcpu:0,quiet", "--cpu-bind=none --slurmd-debug=error",
		"--cpu-bind=none --gpus=1 --accel-bind=g", "--cpu-bind=none --cpu-freq=hi",
	} {
		add("srun "+options, "srun -Q --mem=100 --exclusive "+options+" -n1 printenv SLURM_CPU_BIND_TYPE 2>/dev/null")
	}
	add("layout variables", `SLURM_NCORES_PER_SOCKET=2 SLURM_NSOCKETS_PER_NODE=1 srun -Q --mem=100 -n1 sh -c 'scontrol show job $SLURM_JOB_ID' | grep -o 'ReqB:S:C:T=.*'`)
	add("whole", `salloc -Q --mem=100 -N1 -n4 srun --whole --overlap=force -n1 printenv SLURM_CPUS_ON_NODE`)

	const block = ` 2>&1 | sed -n '/: defined options/,/end of defined/p; /Ignoring --hint/p' | sort`
	for _, command := range []string{
		"sbatch -v --test-only -t3 --mem=2048 -N1-2 --signal=B:USR1@60 --exclusive --nice -J x --wrap true",
		"sbatch -v --test-only --hint=nomultithread --threads-per-core=1 --wrap true",
		"SBATCH_DEBUG=1 SBATCH_TIMELIMIT=1-2 sbatch --test-only --requeue --wrap true",
		"SALLOC_DEBUG=1 salloc --mem=100 -t2 -K true",
		"srun -v --mem=100 -K -l -c2 --cpu_bind=cores --hint=multithread true",
	} {
		add(command, command+block)
	}

	add("abbreviations", `squeue -h --part=debug --acc=nosuch --nod=n1; sinfo -h -t boot -o %N`)
	add("hostnames", `scontrol show hostnames 'a[0-1]b[2-3]c[4-5]' ; scontrol show hostnames 'a[0-1]b[2-3]c[4-5]d[6-7]' | xargs`)
	return s
}
