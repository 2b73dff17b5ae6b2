// Package jobdiff runs jobs on a development cluster, and compares what a user would see with the
// recorded answers of Slurm 26.05.3: the resources, tasks, variables and exit status of each job and step.
//
// # Cases
//
// A case is one line: the kind of node, the command that creates the job, and the steps inside it.
//
//	smt: sbatch --nodes=1 --ntasks=2 ; srun --ntasks=1 --exact & ; srun --ntasks=1 --exact
//
// Options have the form --name or --name=value. A step that ends in & keeps running until the last step has
// started or has been refused. A case runs alone in a partition of four nodes, which have two threads per
// core (smt) or one (flat). site_test.go lists the configurations; Muster imports each with muster migrate conf.
//
// testdata/SITE.jsonl.gz holds a site's cases with Slurm's answers. They are generated, or taken from public
// job scripts, or written by hand in testdata/examples.txt.
//
// # Running
//
// TestJobsMatchSlurm needs root and cgroups. It fails on a harmful difference (see grade_test.go) unless
// accepted_test.go gives a reason for it. It runs the examples and a fixed sample, or with MUSTER_FULL=1
// all cases. To run the cases of one site that match a regular expression, and see all their differences:
//
//	go test -v ./test/compat/jobdiff -run TestJobsMatchSlurm/default -match 'smt: .*--hint'
//
// # Recording
//
// As root, with MUNGE installed, where DIR is the prefix of a Slurm built with --enable-multiple-slurmd:
//
//	MUSTER_SLURM=DIR go test -tags record -timeout 0 ./test/compat/jobdiff -run TestRecord/SITE -seed 2 -cases 50
//
// This starts a private Slurm, and adds the answers that the recording lacks for the site's examples and for
// 50 generated cases. Without /SITE it does so for every site. It has been used with cgroup v1 only.
// After changing a site, delete its recording first. To try a seed without changing testdata, give both
// tests -recordings with another directory.
//
// # Limits
//
// The CPUs are only declared, so their counts are compared, but not the binding. Device access and memory
// limits are real. Which node or GPU was chosen, IDs, times and the wording of errors are ignored.
package jobdiff
