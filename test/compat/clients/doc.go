// Package clients tests compatibility with third-party tools that drive Slurm, such as Snakemake,
// Nextflow and Open OnDemand. It runs their command lines on a real cluster and checks that the
// output has the form they parse. With the build tag full, it also runs a PyTorch job.
package clients
