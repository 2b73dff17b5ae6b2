// Package training injects faults into the training job of docs/user/fault-tolerant-training.md and
// checks that it ends with the weights of an undisturbed run. The scripts are read from that page.
//
// By default, the test binary stands in for torchrun and train.py. With the full build tag, the tests
// also run train.py with PyTorch. The benchmarks measure the time from a fault to the new tasks.
package training
