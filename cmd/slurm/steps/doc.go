// Package steps implements the commands that run or follow job steps: srun, salloc, sattach, sbcast
// and swait.
//
// A StepCommand is the parsed command line of srun or salloc. Outside a job it first obtains an
// Allocation, which lasts as long as the connection that requested it. For each step it then gets a
// grant from the controller and creates a stepRunner, which launches the tasks through the local
// agent, relays their input, output and signals, and reconnects if the connection breaks.
//
// The steps of one srun, one per heterogeneous job component, form an application. It coordinates
// the PMI fences of MPI programs and applies options such as --kill-on-bad-exit across components.
//
// sbcast and srun --bcast copy a file by running api.CopyProgram, which is built into the nodes, as a
// hidden step with the file as its standard input.
package steps
