// Package e2e holds end-to-end tests that run the real binaries on temporary clusters (see package
// cluster). They follow jobs from sbatch or srun to their output, exit code and accounting record,
// also while daemons are killed, and cover steps, GRES, isolation, limits, reconfiguration and
// installation. Tests that need cgroups or a second user are skipped unless run as root.
package e2e
