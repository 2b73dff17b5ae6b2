// Command baselines reproduces published scheduling results from their traces, and compares
// Muster's scheduler on the same traces:
//
//	go run ./test/baselines TABLE --data DIR
//
// DIR holds the public traces, plain or compressed, directly or in the subdirectories swf and csv.
//
// # Published results
//
// Matching the published numbers validates the trace parsers and metrics in sched/sim. The baseline
// schedulers are small reimplementations of those in the papers, including their quirks, and are not
// part of Muster.
//
//   - rlscheduler reproduces tables V and VI of Zhang et al., SC 2020, from lublin_256.swf and
//     lublin_256_new2.swf. All 40 values of the five heuristic orders agree to every printed digit.
//   - sc15-kth reproduces Gaussier et al., SC 2015, from KTH-SP2-1996.swf. Four variants of EASY
//     backfill agree within 0.12%.
//   - fgd reproduces Weng et al., USENIX ATC 2023, from openb_node_list_gpu_node.csv and
//     openb_pod_list_*.csv. BestFit and FGD agree within 0.16 percentage points on 13 pod lists.
//
// With --policy planner, fgd packs the same pods with Muster's scheduler, which unlike FGD does not know
// the workload in advance. Muster's scoring weights were tuned on six of the pod lists. No job ends or waits
// in that experiment, so it does not show how packing affects large jobs that need empty nodes.
//
// # Muster's own policies
//
// These tables measure the effect of a change to the queue order or to quotas:
//
//	go run ./test/baselines orders --data DIR --workload KTH-SP2 --variant original
//	go run ./test/baselines turns --data DIR --workload 4x8-0
//	go run ./test/baselines quotas --data DIR --workload Philly-November --policy borrow
//
// orders compares the balanced order with Slurm's, without turns, and so shows the effect of the shortness
// factor alone. turns simulates small labs on samples of Microsoft's Philly trace. quotas takes that trace's
// virtual clusters as teams, and compares hard quotas, borrowing and elastic jobs.
package main
